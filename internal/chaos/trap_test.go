package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The steps of a case are requests for the key "job", "-" for a line of the log, and "ping" for a request without the key.
// The key is the holder's until "del" or "eval".
func TestATrapSpringsOnlyWithinOneOperation(t *testing.T) {
	for steps, want := range map[string]string{
		"- get del":              "between GET and DEL",
		"get - get - get unlink": "between GET and UNLINK",
		"get ping del":           "between GET and DEL",
		"get - get - eval":       "",
		"ping eval":              "",
		"eval get set":           "",
	} {
		var lines int64
		isMine := true
		isHeld := func(context.Context, int) bool { return isMine }
		tr := &trap{names: []string{"job"}, logSize: func() int64 { return lines }, opens: isHeld, springs: isHeld, servers: make([]trapState, 1)}
		for step := range strings.FieldsSeq(steps) {
			switch step {
			case "-":
				lines++
			case "ping":
				require.False(t, tr.catches(t.Context(), 0, []byte("*1\r\n$4\r\nping\r\n")))
			default:
				isCaught := tr.catches(t.Context(), 0, fmt.Appendf(nil, "*2\r\n$%d\r\n%s\r\n$3\r\njob\r\n", len(step), step))
				isMine = isMine && (isCaught || step != "del" && step != "eval")
			}
		}
		require.Equal(t, want, tr.report().where, steps)
		require.False(t, tr.catches(t.Context(), 0, []byte("get job")) && want != "", "only one request is held back")
	}
}
