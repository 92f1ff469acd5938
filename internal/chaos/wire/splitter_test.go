package wire

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSplitter_GivesWholeRequestsAndLosesNoByte(t *testing.T) {
	set, ping, noRequest := encode("SET", "job", "a\r\nb"), []byte("PING\r\n"), []byte("\x16\x03\n\x01")
	stream := slices.Concat(set, ping, noRequest)

	for size := 1; size <= len(stream); size++ {
		var s Splitter
		var pieces []Piece
		for chunk := range slices.Chunk(stream, size) {
			pieces = append(pieces, s.Split(chunk)...)
		}

		require.Equal(t, []Piece{{Command{"SET", "job", "a\r\nb"}, set}, {Command{"PING"}, ping}}, pieces[:2], size)
		var rest []byte
		for _, piece := range pieces[2:] {
			require.Nil(t, piece.Command, size)
			rest = append(rest, piece.Bytes...)
		}
		require.Equal(t, noRequest, rest, size)
	}
}
