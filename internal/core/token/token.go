package token

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// Dated makes tokens that say since when they are held: UUIDs of version 7, which begin
// with the milliseconds of the caller's clock. The other 74 bits are random.
func Dated(c clock.Source) func() string {
	return func() string {
		var u uuid.UUID
		binary.BigEndian.PutUint64(u[:8], uint64(c.Now().UnixMilli())<<16) // #nosec G115 -- after 1970
		_, _ = rand.Read(u[6:])                                            // never fails
		u[6] = u[6]&0x0f | 0x70
		u[8] = u[8]&0x3f | 0x80
		return u.String()
	}
}

// Since is when a token was made; zero where it does not say so, as those of other
// libraries and of earlier versions.
func Since(token string) time.Time {
	u, err := uuid.Parse(token)
	if err != nil || len(token) != 36 || u.Version() != 7 {
		return time.Time{}
	}
	return time.UnixMilli(int64(binary.BigEndian.Uint64(u[:8]) >> 16)) // #nosec G115 -- 48 bits
}

// ComesFirst says which of two tokens goes on where their callers split the votes. All who see both
// have to agree. Its last part decides, which is random: it begins with the time of its host, and the
// host whose clock is behind would always win.
func ComesFirst(x, y string) bool {
	last := func(token string) string { return token[max(len(token)-12, 0):] }
	return cmp.Or(strings.Compare(last(x), last(y)), strings.Compare(x, y)) < 0
}
