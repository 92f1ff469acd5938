package nodes_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// No guard may refuse a recipe of docs/operations.md, whatever the lists are and wherever it was cut.

// changeShape is a change of one list to another.
type changeShape struct {
	from, to string
	moves    bool // else it is a Reseal
}

var changeShapes = []changeShape{
	{"0", "0", true},
	{"0", "123", true},
	{"01", "12", true},
	{"012", "0", true},
	{"012", "210", true},
	{"0123", "45", true},
	{"01234", "34567", true},
	{"01", "01", false},
	{"012", "012", false},
	{"012", "01234", false},
}

// fleetWithPast returns a Fleet whose list is in force with version 1. A move has led there, and if the list can spare a
// server, its last one has replaced another since.
func fleetWithPast(t *testing.T, list string) *fleet {
	t.Helper()
	f, first := locktest.NewFleet(t, "9"), list
	if len(list) > 2 {
		first = list[:len(list)-1] + "8"
	}
	require.NoError(t, f.Move("9", first, 1))
	f.Mems[8].Kill()
	require.True(t, f.Grants(list, 1))
	return f
}

// play runs commands: f goes on, and b goes back. All but the last are cut.
func (s changeShape) play(t *testing.T, plan string, pass locktest.Pass, servers string) {
	t.Helper()
	f := fleetWithPast(t, s.from)
	commands := map[rune]func(*fleet) error{'f': reseal(s.to, 1), 'b': reseal(s.from, 1)}
	if s.moves {
		commands = map[rune]func(*fleet) error{'f': move(s.from, s.to, 2), 'b': undo(s.from, s.to, 1)}
	}
	for i, command := range plan {
		if i == len(plan)-1 {
			require.NoError(t, commands[command](f))
		} else if err := commands[command](f.Cut(pass, servers)); err != nil {
			require.ErrorContains(t, err, "must be repeated")
		}
	}
}

func TestEveryShapeOfChangeComesToItsEnd(t *testing.T) {
	for _, s := range changeShapes {
		for _, pass := range []locktest.Pass{locktest.Close, locktest.Commit, locktest.Open, locktest.Finish} {
			plans := []string{"ff"}
			if pass == locktest.Close || pass == locktest.Commit { // no new node is open
				plans = []string{"ff", "fb", "fbb", "fbf"}
			}
			for _, plan := range plans {
				for _, servers := range []string{s.from[:1], s.to} {
					t.Run(fmt.Sprint(s, plan, " cut in ", pass, " on ", servers), func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) { s.play(t, plan, pass, servers) })
					})
				}
			}
		}
	}
}
