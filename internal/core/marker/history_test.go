package marker

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Whatever stands on two nodes, the order of their answers does not matter to what counts, and a history that was written
// reads back as it was.
func FuzzHistory(f *testing.F) {
	f.Add(`a [{"id":"x","order":1,"tick":5,"outcome":"failed"}]`, `b [{"id":"x","order":1,"tick":5,"outcome":"withdrawn"},{"id":"y"}]`)
	f.Add(`a [null]`, `no history`)
	f.Fuzz(func(t *testing.T, a, b string) {
		var forth, back, again history
		forth.merge(a)
		forth.merge(b)
		back.merge(b)
		back.merge(a)
		require.Len(t, back.runs, len(forth.runs))
		for _, r := range forth.runs {
			require.Equal(t, r.isCancelled(), back.find(r.ID).isCancelled())
		}
		text, _ := forth.text()
		again.merge(text)
		same, _ := again.text()
		require.Equal(t, text, same)
	})
}
