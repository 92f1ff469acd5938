package worklog

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

func read(t *testing.T, text string) *Log {
	t.Helper()
	l, err := Read(strings.NewReader(text))
	require.NoError(t, err)
	return l
}

// ofHolds makes a log of one lock, with a line for each letter.
func ofHolds(letters string) (text string) {
	for _, c := range letters {
		text += fmt.Sprintf("job %c.1\n", c)
	}
	return text
}

func TestHoldsThatInterleaveAreTwoHolders(t *testing.T) {
	for letters, overlaps := range map[string]bool{
		"aaabbb":    false,
		"aabbbab":   false, // the last line of a
		"abbba":     false,
		"aaabaaa":   false, // the last line of b
		"ababb":     false,
		"aabbaa":    true,
		"ababab":    true,
		"aabaaab":   true, // the first line of b is not its last
		"aabbccaac": true,
	} {
		v := read(t, ofHolds(letters)).Judge(Lines)
		require.Equal(t, overlaps, !v.OK(), letters)
	}
	require.True(t, read(t, strings.Repeat("one a.1\ntwo b.1\n", 5)).Judge(Lines).OK(), "these are two locks")
	require.Equal(t, `two holders of "job": the lines of a.1 (lines 1 to 5) and of b.1 (lines 3 to 3) interleave`,
		read(t, ofHolds("aabbaa")).Judge(Lines).Violations[0].Text)
}

func TestOnlyHoldsOfThreeLinesCouldShowAnOverlap(t *testing.T) {
	for letters, could := range map[string]bool{"aaabbb": true, "aaabb": true, "aabbb": true, "abba": false, "aabbcc": false, "aaaa": false, "aaab": false} {
		require.Equal(t, could, read(t, ofHolds(letters)).CouldShowOverlap(), letters)
	}
	require.False(t, read(t, ofHolds("abba")+strings.Repeat("other a.1\n", 3)).CouldShowOverlap(), "the long hold is of another lock")
}

func TestFencingTokensMustIncrease(t *testing.T) {
	for tokens, rules := range map[[2]int][]string{{1, 2}: nil, {2, 1}: {judge.RuleFence}, {2, 2}: {judge.RuleFence}, {2, 0}: nil, {0, 0}: nil} {
		text := strings.Repeat(fmt.Sprintln("job a.1", tokens[0]), 2) + strings.Repeat(fmt.Sprintln("job b.1", tokens[1]), 2)
		require.Equal(t, rules, read(t, text).Judge(Lines).Rules(), tokens)
	}
	require.True(t, read(t, "job b.1 2\njob b.1 2\njob a.1 1\n").Judge(Lines).OK(), "a hold's only line may be late")
}

// Each holder of a correct lock may be paused between its last check and its write, for any time.
func TestACorrectLockIsNeverAccused(t *testing.T) {
	for seed := range uint64(500) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		var lines, late []string
		for n := range 8 {
			line := fmt.Sprintf("job c%d.%d %d\n", rnd.IntN(3), n, n+1)
			for range rnd.IntN(4) {
				if lines = append(lines, line); len(late) > 0 && rnd.IntN(3) == 0 {
					i := rnd.IntN(len(late))
					lines, late = append(lines, late[i]), append(late[:i], late[i+1:]...)
				}
			}
			late = append(late, line)
		}
		text := strings.Join(append(lines, late...), "")
		require.Empty(t, read(t, text).Judge(Lines).Violations, text)
	}
}

func TestALogIsTakenAsPeopleWriteIt(t *testing.T) {
	want := read(t, "job a.1 47\njob a.1 47\n").Holds()[0]
	for _, text := range []string{
		"\ufeffjob a.1 47\r\njob a.1 47\r\n", " job\ta.1  47 \njob a.1 47", "job a.1 47\njob a.1 47\n\n", "job a.1 47\njob a.1 47\njob a.1 4", "job a.1 47\njob a.1 47\njo",
	} {
		require.Equal(t, []Hold{want}, read(t, text).Holds(), "%q", text)
	}
}

func TestRead_NamesAnInvalidLineAndTheReason(t *testing.T) {
	for line, says := range map[string]string{
		"hello":                     "two or three words",
		"I have the lock":           "two or three words",
		"job b.1 -3":                "whole number",
		"job a.1 8":                 "another fencing token",
		"job \xff.1":                "not UTF-8",
		"j\x00ob b.1":               "not UTF-8",
		strings.Repeat("x", 20_000): "longer than 4096",
	} {
		_, err := Read(strings.NewReader("job a.1 7\n" + line + "\n"))
		require.ErrorContains(t, err, "line 2 of the log")
		require.ErrorContains(t, err, says)
		require.Less(t, len(err.Error()), 400)
	}

	_, err := Read(strings.NewReader("hello"))
	require.ErrorContains(t, err, "line 1 of the log")

	for _, id := range []string{"client1", "client1.", "client3.1", ".1"} {
		require.ErrorContains(t, (&Log{Clients: []string{"client1"}}).Add("job "+id, 0), "$CHAOS_CLIENT", id)
	}
}

func TestTheClientIsThePartBeforeTheLastDot(t *testing.T) {
	for id, client := range map[string]string{"10.0.0.1.7": "10.0.0.1", "4711": "4711", ".1": ".1"} {
		require.Equal(t, client, read(t, "job "+id).Holds()[0].Client)
	}
}

func FuzzRead(f *testing.F) {
	f.Add(ofHolds("aabbaa"))
	f.Add("job a.1 2\njob a.1 2\nx a.1\r\n\njob b 1\njob b 1")
	f.Fuzz(func(t *testing.T, text string) {
		if l, err := Read(strings.NewReader(text)); err == nil {
			require.Empty(t, judge.Malformed(l.History()))
			require.Equal(t, len(l.History())/2, l.Judge(Lines).Grants)
		}
	})
}
