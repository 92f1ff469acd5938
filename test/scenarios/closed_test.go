package scenarios

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// What looks at nodes or seals them says that the Locker is closed, and nothing of
// nodes that are in trouble.
func TestClosedLockerSaysSo(t *testing.T) {
	l, nodes := redlocktest.NewLocker(t, 3)
	require.NoError(t, l.Close())
	to := nodes.Nodes()
	verbs := map[string]func() error{
		"Inspect":         func() error { _, err := l.Inspect(t.Context(), "x"); return err },
		"Break":           func() error { return l.Break(t.Context(), "x", "3723d0c0-7e52-47d6-93de-dba9dbdabe60") },
		"Init":            func() error { return l.Init(t.Context()) },
		"InitForce":       func() error { return l.InitForce(t.Context()) },
		"Seal":            func() error { _, err := l.Seal(t.Context(), 0); return err },
		"Reseal":          func() error { return l.Reseal(t.Context()) },
		"Retire":          func() error { return l.Retire(t.Context()) },
		"Reconfigure":     func() error { return l.Reconfigure(t.Context(), to) },
		"UndoReconfigure": func() error { return l.UndoReconfigure(t.Context(), to) },
	}
	for name, verb := range verbs {
		for range 20 { // the pipelines and the Locker say it, in any order
			err := verb()
			require.ErrorIs(t, err, redlock.ErrClosed, name)
			require.NotErrorIs(t, err, redlock.ErrNoQuorum, name)
		}
	}
	for _, r := range l.Check(t.Context()) {
		require.False(t, r.OK)
		require.Contains(t, r.Findings[0].Do, "make another Locker")
	}
}
