package chaos

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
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

// overlapOn returns a log and a history in which two clients hold a lock at once.
func overlapOn(t *testing.T, name string) []string {
	t.Helper()
	log := strings.Repeat(name+" a.1\n"+name+" b.1\n", 3)
	result, err := Judge(strings.NewReader(log))
	require.NoError(t, err)

	var history strings.Builder
	require.NoError(t, result.History.Write(&history))
	return []string{log, history.String()}
}

func asUTF16(order binary.ByteOrder, text string) string {
	wide, _ := binary.Append(nil, order, utf16.Encode([]rune("\ufeff"+text)))
	return string(wide)
}

func TestJudgeReadsEveryNameAndLineEnd(t *testing.T) {
	for _, name := range []string{"job", "上海不动", "ताला", strings.Repeat("<", 4096)} {
		for _, plain := range overlapOn(t, name) {
			want, err := Judge(strings.NewReader(plain))
			require.NoError(t, err)
			require.Equal(t, Violated, want.Verdict)

			for _, end := range []string{"\n", "\r\n", "\r"} {
				text := strings.ReplaceAll(plain, "\n", end)
				for _, file := range []io.Reader{
					iotest.OneByteReader(strings.NewReader(text)),
					strings.NewReader(asUTF16(binary.BigEndian, text)),
					strings.NewReader(asUTF16(binary.LittleEndian, text+"tor") + "n"),
				} {
					got, err := Judge(file)
					require.NoError(t, err, "%.20q %q", name, end)
					require.Equal(t, want, got)
				}
			}
		}
	}
}

func TestJudgeRefusesMixedEncodings(t *testing.T) {
	for _, plain := range overlapOn(t, "job") {
		for _, end := range []string{"\n", "\r\n", "\r"} {
			text := strings.ReplaceAll(plain, "\n", end)
			line, _, _ := strings.Cut(text, end)
			little, big := asUTF16(binary.LittleEndian, text), asUTF16(binary.BigEndian, text)

			for i, file := range []string{
				little + text, big + text, little + line, little + text + little, big + line + end + big[2:],
				little + big, big + little[2:], little + "j" + little,
			} {
				_, err := Judge(strings.NewReader(file))
				require.ErrorIs(t, err, errMixedEncodings, "%d %q", i, end)
			}

			// A file that begins as UTF-8 is refused at its first line in UTF-16.
			firstBadLine := fmt.Sprint("line ", strings.Count(plain, "\n")+1)
			for i, file := range []string{text + little, text + big[2:]} {
				_, err := Judge(strings.NewReader(file))
				require.ErrorContains(t, err, firstBadLine, "%d %q", i, end)
			}
		}
	}
}

func TestJudgeTakesACarriageReturnAfterAWordForABlank(t *testing.T) {
	const log = "job a.1\njob b.1\njob a.1\n"
	want, err := Judge(strings.NewReader(log))
	require.NoError(t, err)

	got, err := Judge(strings.NewReader(strings.ReplaceAll(log, " ", "\r ")))
	require.NoError(t, err)
	require.Equal(t, want, got)
}
