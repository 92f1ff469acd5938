package sentinel

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// A server that has dropped a silent replica is refused until that replica is back, or until a minute after it fell
// silent.
func TestASilentReplicaIsRemembered(t *testing.T) {
	type answer struct {
		at, silent       int    // seconds
		server, replicas string // the first of them is the silent one
		refused          bool
	}

	for name, answers := range map[string][]answer{
		"it is dropped":            {{5, 5, "a", "x", false}, {7, 0, "a", "", true}, {59, 0, "a", "", true}, {60, 0, "a", "", false}},
		"it answers, then leaves":  {{5, 5, "a", "x", false}, {7, 0, "a", "x", false}, {9, 0, "a", "", false}},
		"it connects again":        {{5, 5, "a", "x", false}, {7, 0, "a", "", true}, {9, 0, "a", "x", false}},
		"another takes its place":  {{5, 5, "a", "x", false}, {7, 0, "a", "y", true}},
		"it was not silent":        {{4, 4, "a", "x", false}, {6, 0, "a", "", false}},
		"the address leads on":     {{5, 5, "a", "x", false}, {7, 0, "b", "", false}, {9, 0, "a", "", true}},
		"one of two answers again": {{9, 9, "a", "x y", false}, {11, 5, "a", "y", false}, {13, 0, "a", "y", true}},
		"a healthy one leaves":     {{5, 5, "a", "x y", false}, {7, 0, "a", "x", false}},
		"a second one is dropped":  {{5, 5, "a", "x y", false}, {50, 5, "a", "y", false}, {104, 0, "a", "", true}},
	} {
		all := silenceTracker{}
		start := time.Now()
		for _, a := range answers {
			r := backend.Reply{Values: strings.Fields(a.replicas), Facts: &backend.Facts{RunID: a.server, Silence: time.Duration(a.silent) * time.Second}}
			for _, addr := range r.Values[:min(1, len(r.Values))] {
				r.Facts.Silences = map[string]time.Duration{addr: r.Facts.Silence}
			}

			err := all.observe(&r, start.Add(time.Duration(a.at)*time.Second))
			require.Equal(t, a.refused, err != nil, "%s, after %d s: %v", name, a.at, err)
		}
	}
}
