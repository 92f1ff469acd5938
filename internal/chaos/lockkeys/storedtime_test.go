package lockkeys

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMayStoreTime_IsTrueForATimeOrAValueItCannotInspect(t *testing.T) {
	r, admin := readerOn(t)
	soon := time.Now().Add(time.Hour)
	for _, c := range []struct {
		write        []any
		mayStoreTime bool
	}{
		{[]any{"SET", "job", "5f3a0123456789012"}, false},
		{[]any{"HSET", "job", "owner", 1}, false},
		{[]any{"SET", "job", soon.Unix()}, true},
		{[]any{"SET", "job", fmt.Sprint("5f3a99", soon.UnixMilli())}, true},
		{[]any{"HSET", "job", "until", soon.Format(time.RFC3339)}, true},
		{[]any{"ZADD", "job", soon.Unix() / 100 * 100, "owner"}, true},

		// No time is found in these: MayStoreTime cannot inspect a binary value or a stream, so it cannot rule one out.
		{[]any{"SET", "job", "\x00\x00\x01\xa2"}, true},
		{[]any{"XADD", "job", "*", "owner", 1}, true},
	} {
		require.NoError(t, admin.Del(t.Context(), "job").Err())
		require.NoError(t, admin.Do(t.Context(), c.write...).Err())
		require.Equal(t, c.mayStoreTime, r.MayStoreTime(t.Context(), Key{Name: "job"}), c.write)
	}
}
