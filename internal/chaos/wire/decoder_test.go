package wire

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func encode(words ...string) []byte {
	out := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		out = fmt.Appendf(out, "$%d\r\n%s\r\n", len(word), word)
	}
	return out
}

func noise(random *rand.Rand) string {
	parts := []string{"\r\n", "\r\n", "*", "$", "%", "|", ">", "-", "+", "0", "1", "2", "a", " ", "\"", "\xff", "\x1b", "é", "subscribe"}
	var out strings.Builder
	for range random.IntN(20) {
		out.WriteString(parts[random.IntN(len(parts))])
	}
	return out.String()
}

func TestRequestsMayBeSplitAnywhere(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		want := []Command{{"SET", noise(random), noise(random)}, {"set", "a b\n", "c'd", "e"}, {"PING"}}
		stream := slices.Concat(encode(want[0]...), []byte("\r\n*0\r\n*-1\r\n"+`set "a b\n" 'c\'d' e`+"\n"), encode("PING"))
		var d Decoder
		var got []Command
		for chunk := range slices.Chunk(stream, 1+random.IntN(40)) {
			got = append(got, d.Feed(chunk)...)
		}
		require.Equal(t, want, got)
	}
}

func TestALargeRequestIsCut(t *testing.T) {
	var d Decoder
	long := strings.Repeat("x", 2*maxWord)
	require.Len(t, d.Feed(encode("GET", long))[0][1], maxWord)
	require.Len(t, d.Feed(encode(make([]string, 2*maxWords)...))[0], maxWords)
	require.Len(t, d.Feed(encode(slices.Repeat([]string{long}, 20)...))[0], maxMessage/maxWord)
	require.Equal(t, []Command{{"PING"}}, d.Feed(encode("PING")))
}

func TestDecoderRejectsBadInput(t *testing.T) {
	for _, bad := range []string{"\x16\x03\x01\n", "*x\r\n", "*1\r\n:1\r\n", "*1\r\n\r\n", "*1\r\n$99999999999999999999\r\n"} {
		require.Empty(t, new(Decoder).Feed([]byte(bad+"PING\r\n")), bad)
	}
	var s scanner
	s.scan([]byte(strings.Repeat("*1\r\n", maxDepth+1)), false, nil)
	require.True(t, s.isBroken)
}

// Random bytes in requests and replies are shown as escaped text of at most TextLength characters.
func TestAnyTrafficStaysShortText(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	names := strings.Fields("SET EVAL EVALSHA FCALL AUTH CONFIG SUBSCRIBE \x1b")
	for range 2000 {
		b := newBench(Options{})
		words := []string{names[random.IntN(len(names))]}
		for range random.IntN(12) {
			words = append(words, noise(random))
		}
		b.send(words...)
		b.answer(noise(random))
		b.conn.Sent([]byte(noise(random)), b.now)
		for _, l := range b.lines() {
			for _, text := range []string{l.Request, l.Reply} {
				require.Equal(t, escape(text), text)
				require.LessOrEqual(t, utf8.RuneCountInString(text), TextLength)
			}
		}
	}
}
