package seal

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A seal's text has a fixed format, which Parse reads back. Kind tells our seal from a missing one, a stale one, and one
// that is for other settings or malformed.
func TestSealText(t *testing.T) {
	spec := Spec{Mode: Strict, N: 5, MaxTTL: 10 * time.Second, DB: 2}
	text := spec.Text(1500*time.Millisecond, "abc")
	require.Equal(t, "v1|strict|5|10000|2|1500|abc", text)
	got, ok := Parse(text)
	require.True(t, ok)
	require.Equal(t, Seal{Spec: spec, At: 1500 * time.Millisecond, Replid: "abc"}, got)

	for name, c := range map[string]struct {
		text, replid string
		want         Kind
	}{
		"ours":           {text, "abc", Ours},
		"none":           {"", "abc", Missing},
		"restarted":      {text, "def", Stale},
		"another N":      {strings.Replace(text, "|5|", "|3|", 1), "abc", Foreign},
		"another N, old": {strings.Replace(text, "|5|", "|3|", 1), "def", Foreign},
		"another TTL":    {strings.Replace(text, "10000", "20000", 1), "abc", Foreign},
		"another mode":   {strings.Replace(text, "strict", "best-effort", 1), "abc", Foreign},
		"another db":     {strings.Replace(text, "|2|", "|0|", 1), "abc", Foreign},
		"another format": {"v2" + text[2:], "abc", Foreign},
		"void":           {Spec{Mode: Void, N: 5, MaxTTL: 10 * time.Second, DB: 2}.Text(0, "abc"), "abc", Foreign},
		"moving":         {Spec{Mode: Moving, N: 5, MaxTTL: 10 * time.Second, DB: 2}.Text(0, "abc"), "abc", Foreign},
		"retired":        {Spec{Mode: Retired, N: 5, MaxTTL: 10 * time.Second, DB: 2}.Text(0, "abc"), "abc", Foreign},
		"another list":   {strings.Replace(text, "|5|", "|5@1|", 1), "abc", Foreign},
		"list 0":         {strings.Replace(text, "|5|", "|5@0|", 1), "abc", Foreign},
		"garbage":        {"hello", "abc", Foreign},
		"negative":       {strings.Replace(text, "1500", "-1", 1), "abc", Foreign},
		"huge":           {strings.Replace(text, "1500", "99999999999999999999", 1), "abc", Foreign},
		"too long":       {text + strings.Repeat("x", 300), "abc", Foreign},
	} {
		kind, _ := spec.Kind(c.text, c.replid)
		require.Equal(t, c.want, kind, name)
	}
}

// The quarantine is the max TTL plus 1 % plus 2 s.
func TestQuarantine_IsTheMaxTTLPlusAMargin(t *testing.T) {
	require.Equal(t, 12100*time.Millisecond, Quarantine(10*time.Second))
	require.Equal(t, 3010*time.Millisecond, Quarantine(time.Second))
}

func TestARecordIsBoundToItsSeal(t *testing.T) {
	const closed, open = "v1|moving|3@1|1000|0|5|abc", "v1|strict|3@1|1000|0|5|abc"
	for _, c := range []struct {
		beside, stands string
		holds          bool
	}{
		{closed, closed, true},
		{closed, "v1|moving|3@1|1000|0|6|abc", false},
		{closed, open, false},
		{open, "v1|strict|3@1|1000|0|0|restarted", true},
		{open, "v1|strict|3@2|1000|0|5|abc", false},
		{open, "", false},
	} {
		record := &Change{Run: "r", Phase: Done, Seal: c.beside}
		require.Equal(t, c.holds, ParseChange(record.Text(), c.stands) != nil, "%+v", c)
	}
	for _, text := range []string{"", "x1|", "x1|[]", `x2|{"seal":"` + open + `"}`} {
		require.Nil(t, ParseChange(text, open), text)
	}
}
