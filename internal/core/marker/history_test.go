package marker

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Whatever two nodes store, their merged history reads back as it was written, and merging it again changes nothing.
func FuzzHistory(f *testing.F) {
	f.Add(`a {"runs":[{"id":"x","order":1,"tick":5,"outcome":"failed"}]}`, `b {"runs":[{"id":"x","order":1,"tick":5,"outcome":"withdrawn"},{"id":"y"}]}`)
	f.Add(`a {"floor":3,"runs":[{"id":"x","order":1}]}`, `b {"floor":1,"runs":[{"id":"x","order":1},{"id":"y","order":2}]}`)
	f.Add(`a {"runs":[null]}`, `no history`)

	f.Fuzz(func(t *testing.T, a, b string) {
		var both, again history
		both.merge(a)
		both.merge(b)
		text, _ := both.text()
		again.merge(text)
		again.merge(text)
		same, _ := again.text()
		require.Equal(t, text, same)
	})
}

// A history that has dropped a run outranks one that still has it, in either order. A run that it keeps below its floor stays.
func TestADroppedRunStaysDropped(t *testing.T) {
	const (
		stale   = `a {"runs":[{"id":"kept","order":1},{"id":"dropped","order":2}]}`
		trimmed = `b {"floor":2,"runs":[{"id":"kept","order":1},{"id":"new","order":3}]}`
	)
	for _, texts := range [][2]string{{stale, trimmed}, {trimmed, stale}} {
		var h history
		h.merge(texts[0])
		h.merge(texts[1])
		require.Equal(t, []*Run{{ID: "kept", Order: 1}, {ID: "new", Order: 3}}, h.runs)
	}
}
