package chaos

import (
	"encoding/binary"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
)

// A mark that became part of a lock's name would hide the overlap.
func TestByteOrderMarksChangeNoVerdict(t *testing.T) {
	judged := func(text string) Result {
		result, err := Judge(strings.NewReader(text))
		require.NoError(t, err, "%q", text)
		return result
	}

	const log = "job a.1\njob b.1\njob a.1\njob b.1\njob a.1\njob b.1\n"
	var history strings.Builder
	for _, op := range judged(log).History {
		require.NoError(t, json.NewEncoder(&history).Encode(op))
	}

	for _, plain := range []string{log, history.String()} {
		want := judged(plain)
		require.Equal(t, Violated, want.Verdict)

		marked := "\ufeff" + strings.ReplaceAll(plain, "\n", "\r\n\ufeff")
		require.Equal(t, want, judged(marked))

		wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(marked)))
		require.NoError(t, err)
		require.Equal(t, want, judged(string(wide)))
	}
}
