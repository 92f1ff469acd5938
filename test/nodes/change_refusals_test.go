package nodes_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// refusal is a command that is not safe. past leads to it from the list "012", and advice follows the error to a list
// that grants.
type refusal struct {
	past    func(t *testing.T, f *fleet)
	command func(f *fleet) error
	says    string
	advice  func(f *fleet) error
	list    string
	version int
}

// requireCutShort claims that a command has begun to write, and has stopped where the fleet cut it.
func requireCutShort(t *testing.T, err error) {
	t.Helper()
	require.ErrorContains(t, err, "is not complete, and must be repeated")
	require.ErrorContains(t, err, "OOM command not allowed")
}

var refusals = map[string]refusal{
	"a second operator moves the list elsewhere": {moved("012", "345", 1), move("012", "678", 1), `"mem3,mem4,mem5", list version 1. Do not give this command's list`, move("345", "678", 2), "678", 2},
	"and takes the next version":                 {moved("012", "345", 1), move("012", "678", 2), "nothing to move", move("345", "678", 2), "678", 2},
	"to a list that shares most nodes":           {moved("012", "345", 1), move("012", "346", 1), "finished change to other nodes", move("345", "346", 2), "346", 2},
	"a list grows twice":                         {moved("012", "01234", 1), move("012", "01256", 1), "finished change to other nodes", move("01234", "01256", 2), "01256", 2},
	"and by Reseal": {
		func(t *testing.T, f *fleet) { require.NoError(t, f.Reseal("01234", 0)) }, reseal("01256", 0), "finished change to other nodes", move("01234", "01256", 1), "01256", 1,
	},
	"most nodes restart empty, and one from an old snapshot": {
		func(t *testing.T, f *fleet) { backFromASnapshot(t, f); f.Forget("234") }, reseal("01234", 0),
		"max TTL 1s, and mem1 has max TTL 2s: if one was restored from an old snapshot", unseal("1"), "01234", 0,
	},
	"a Reseal to other nodes takes that snapshot's settings": {
		backFromASnapshot, func(f *fleet) error { return f.Reseal("01567", 0, longerMaxTTL) }, "only 2 of this command's nodes have that seal", unseal("1"), "01234", 0,
	},
	"a move is repeated after the next one": {
		func(t *testing.T, f *fleet) { moved("012", "345", 1)(t, f); moved("345", "678", 2)(t, f) }, move("012", "345", 1), "out of date", nil, "678", 2,
	},
	"and its servers were emptied": {
		func(t *testing.T, f *fleet) {
			moved("012", "345", 1)(t, f)
			moved("345", "678", 2)(t, f)
			f.Forget("345")
		}, move("012", "345", 1), "no node of this command's new list shows it", nil, "678", 2,
	},
	"and it had not retired the old nodes": {
		func(t *testing.T, f *fleet) { cutMove(locktest.Finish, "012")(t, f); moved("345", "678", 2)(t, f) }, move("012", "345", 1), "out of date", nil, "678", 2,
	},
	"a move is repeated after the move back": {
		func(t *testing.T, f *fleet) { moved("012", "345", 1)(t, f); moved("345", "012", 2)(t, f) }, move("012", "345", 1), "a version above 2", move("012", "345", 3), "345", 3,
	},
	"a move is repeated after another has overtaken it": {
		func(t *testing.T, f *fleet) {
			requireCutShort(t, f.Cut(locktest.Commit, "012").Move("012", "678", 2))
			require.NoError(t, f.Undo("012", "345", 0))
			moved("012", "345", 1)(t, f)
		},
		move("012", "678", 2), "If a later change has superseded it", retireAnd("678", move("345", "678", 2)), "678", 2,
	},
	"a move is repeated after one of its nodes was retired": {
		func(t *testing.T, f *fleet) { moved("012", "345", 1)(t, f); require.NoError(t, f.Retire("5")) }, move("012", "345", 1), "retired by hand", nil, "346", 1,
	},
	"a move is repeated during the next one": {
		func(t *testing.T, f *fleet) {
			moved("012", "345", 1)(t, f)
			requireCutShort(t, f.Cut(locktest.Close, "45").Reseal("345", 1))
		},
		move("012", "345", 1), "otherwise use 2, and give it", reseal("345", 1), "345", 1,
	},
	"a repeat with another old list": {
		func(t *testing.T, f *fleet) { requireCutShort(t, f.Cut(locktest.Close, "4").Move("012", "01234", 1)) },
		move("678", "01234", 1), `which is "mem0,mem1,mem2"`, move("012", "01234", 1), "01234", 1,
	},
	"a repeat without the old list": {
		func(t *testing.T, f *fleet) { requireCutShort(t, f.Cut(locktest.Commit, "4").Move("012", "01234", 1)) },
		move("", "01234", 1), "old list: is empty", move("012", "01234", 1), "01234", 1,
	},
	"Reseal after all nodes were retired by mistake": {retired("012"), reseal("012", 0), `delete the key "redlock:seal:lock:"`, unseal("012"), "012", 0},
	"a move after all nodes were retired by mistake": {retired("012"), move("012", "012", 1), `delete the key "redlock:seal:lock:"`, unseal("012"), "012", 0},
	"a move after most were retired by mistake":      {retired("12"), move("012", "012", 1), `delete the key "redlock:seal:lock:"`, unseal("12"), "012", 0},
	"an undo with the lists swapped":                 {cutMove(locktest.Commit, "012345"), undo("345", "012", 0), "an undo needs a Locker with that list", undo("012", "345", 0), "012", 0},
	"an undo with a part of the old list":            {cutMove(locktest.Commit, "012345"), undo("01", "345", 0), "an undo needs a Locker with that list", undo("012", "345", 0), "012", 0},
	"an undo with a stranger in the old list":        {cutMove(locktest.Commit, "012345"), undo("016", "345", 0), "an undo needs a Locker with that list", undo("012", "345", 0), "012", 0},
	"a move with the lists swapped":                  {nil, move("345", "012", 1), "nothing to move", move("012", "345", 1), "345", 1},
	"Reseal with another server in the place of one": {nil, reseal("013", 0), "replaces one that is permanently shut down", move("012", "013", 1), "013", 1},
	"most of the old list dies during a move": {
		func(t *testing.T, f *fleet) { cutMove(locktest.Commit, "0")(t, f); f.Mems[1].Kill(); f.Mems[2].Kill() }, reseal("345", 0), "counts as empty without the key",
		retireAnd("0", func(f *fleet) error { return errors.Join(unseal("345")(f), f.Reseal("345", 0)) }), "345", 0,
	},
	"most of the new list dies during a move of release 0.2": {
		func(_ *testing.T, f *fleet) { leaveSeals(f, "012", "moving", "3@1") },
		func(f *fleet) error { return f.Undo("012", "345", 0, f.Nodes("45")...) }, "gone nodes 2 of 3: are too many", undo("012", "345", 0), "012", 0,
	},
	"most of the new list dies after the commit": {
		cutMove(locktest.Open, "345"), func(f *fleet) error { return f.Undo("012", "345", 0, f.Nodes("45")...) }, "does not reach a majority",
		func(f *fleet) error { return errors.Join(f.Retire("3"), unseal("012")(f), f.Reseal("012", 0)) }, "012", 0,
	},
	"an old list whose replaced servers are back empty": {
		func(t *testing.T, f *fleet) {
			moved("012", "012", 1)(t, f)
			f.Forget("12")
			leaveSeals(f, "67", "strict", "3@1")
		},
		move("012", "345", 2), "only 1 of this command's nodes", move("067", "345", 2), "345", 2,
	},
	"another move after one that was opened": {cutMove(locktest.Open, "5"), move("012", "678", 1), `does not reach a majority of "mem3,mem4,mem5"`, move("012", "345", 1), "345", 1},
	"an undo with another list":              {cutMove(locktest.Open, "5"), undo("012", "678", 0), `"mem3,mem4,mem5"`, move("012", "345", 1), "345", 1},
	"an undo with another version": {
		cutMove(locktest.Commit, "0"), undo("012", "345", 1), "is not the old list's, which is 0", undo("012", "345", 0), "012", 0,
	},
	"an undo with other settings": {
		cutMove(locktest.Commit, "0"), func(f *fleet) error {
			return f.Client("012", 0, redlock.WithMaxTTL(2*time.Second)).UndoReconfigure(context.Background(), f.Nodes("345"))
		}, "an undo needs the old list, and its settings", undo("012", "345", 0), "012", 0,
	},
	"an undo with the list of somebody else": {
		func(t *testing.T, f *fleet) {
			cutMove(locktest.Commit, "012345")(t, f)
			leaveSeals(f, "678", "strict", "3")
		},
		undo("012", "678", 0), "the move did not go there", undo("012", "345", 0), "012", 0,
	},
	"an undo to nodes that were retired": {
		func(t *testing.T, f *fleet) { cutMove(locktest.Commit, "0")(t, f); require.NoError(t, f.Retire("01")) },
		undo("012", "345", 0), "cannot be undone", nil, "", 0,
	},
	"an undo after the new servers were emptied": {
		func(t *testing.T, f *fleet) { moved("012", "345", 1)(t, f); f.Forget("345") }, undo("012", "345", 0), "has opened its list", nil, "345", 1,
	},
	"an undo on empty servers": {nil, undo("678", "345", 0), "nothing to undo", nil, "012", 0},
	"a move from the list of an undone move": {
		func(t *testing.T, f *fleet) {
			cutMove(locktest.Commit, "0")(t, f)
			require.NoError(t, f.Undo("012", "345", 0))
		},
		move("345", "678", 2), "nothing to move", move("012", "678", 2), "678", 2,
	},
	"a lower version than that of the unfinished move": {
		func(t *testing.T, f *fleet) { requireCutShort(t, f.Cut(locktest.Commit, "0").Move("012", "345", 2)) },
		move("012", "345", 1), "begun and not finished", move("012", "345", 2), "345", 2,
	},
	"the old version after an undo was begun": {
		func(t *testing.T, f *fleet) {
			cutMove(locktest.Commit, "0")(t, f)
			requireCutShort(t, f.Cut(locktest.Commit, "5").Undo("012", "345", 0))
		}, move("012", "345", 0), "otherwise use 1, and give it", move("012", "345", 1), "345", 1,
	},
	"the new servers had Init": {
		func(t *testing.T, f *fleet) { require.NoError(t, f.Client("345", 0).InitForce(t.Context())) },
		move("012", "345", 1), "retire it (Locker.Retire)", retireAnd("345", move("012", "345", 1)), "345", 1,
	},
	"a part of the old list": {nil, move("01", "345", 1), "give all nodes", move("012", "345", 1), "345", 1},
	"another mode": {
		nil, func(f *fleet) error {
			return f.Client("345", 1, redlock.WithBestEffort()).Reconfigure(context.Background(), f.Nodes("012"))
		}, "the old list's mode", move("012", "345", 1), "345", 1,
	},
	"an old list with most nodes of no list": {nil, move("067", "345", 1), "only 1 of this command's nodes", move("012", "345", 1), "345", 1},
	"an old list whose nodes were replaced": {
		func(t *testing.T, f *fleet) {
			moved("012", "012", 1)(t, f)
			require.NoError(t, f.Retire("12"))
			leaveSeals(f, "67", "strict", "3@1")
		}, move("012", "345", 2), "only 1 of this command's nodes", move("067", "345", 2), "345", 2,
	},
	"most of the old list restarted empty": {
		func(_ *testing.T, f *fleet) { f.Forget("12") }, move("012", "345", 1), "wait until a client of it has sealed them",
		func(f *fleet) error { f.Grants("012", 0); return f.Move("012", "345", 1) }, "345", 1,
	},
	"most of the old list is gone for good": {
		func(_ *testing.T, f *fleet) { f.Mems[1].Kill(); f.Mems[2].Kill() },
		func(f *fleet) error { return f.Move("012", "345", 1, f.Nodes("12")...) }, "start over", retireAnd("0", reseal("345", 0)), "345", 0,
	},
	"Reseal to one node":      {nil, reseal("0", 0), "Reconfigure on a Locker with the fewer nodes", move("012", "0", 1), "0", 1},
	"Reseal to a majority":    {nil, reseal("01", 0), "Reconfigure on a Locker with the fewer nodes", move("012", "01", 1), "01", 1},
	"Reseal to other nodes":   {nil, reseal("034", 0), "only 1 of this command's nodes", move("012", "034", 1), "034", 1},
	"Reseal to a new version": {nil, reseal("012", 1), "only a move raises it", move("012", "012", 1), "012", 1},
	"Reseal of an old version": {
		moved("012", "012", 1), reseal("012", 0),
		"list version 1, and this command has 0, so it is out of date", reseal("012", 1), "012", 1,
	},
	"Reseal of retired nodes": {moved("012", "345", 1), reseal("012", 1), "mem0: was retired from its list", move("345", "012", 2), "012", 2},
	"Reseal during a move":    {cutMove(locktest.Commit, "0"), reseal("345", 1), "begun and not finished", move("012", "345", 1), "345", 1},
	"Reseal to fewer nodes after one that was cut": {
		func(t *testing.T, f *fleet) { requireCutShort(t, f.Cut(locktest.Commit, "012").Reseal("012", 0)) },
		reseal("01", 0), "the fewer nodes", reseal("012", 0), "012", 0,
	},
	"the seal of a newer version": {
		func(_ *testing.T, f *fleet) { f.Mems[3].Put(backend.SealPrefix+"lock:", "v9|?", 0) }, move("012", "345", 1), "a newer version wrote it", move("012", "456", 1), "456", 1,
	},
	"release 0.2 has moved the list elsewhere": {
		func(_ *testing.T, f *fleet) {
			leaveSeals(f, "012", "retired", "3@1")
			leaveSeals(f, "345", "strict", "3@1")
		}, move("012", "678", 1), "was retired by a finished move to list version 1", nil, "345", 1,
	},
	"release 0.2 is moving it elsewhere": {
		func(_ *testing.T, f *fleet) {
			leaveSeals(f, "012", "moving", "3@1")
			leaveSeals(f, "345", "strict", "3@1")
		},
		move("012", "678", 1), "shows nothing of it", move("012", "345", 1), "345", 1,
	},
	"release 0.2 has closed only the old list": {
		func(_ *testing.T, f *fleet) { leaveSeals(f, "012", "moving", "3@1") }, move("012", "345", 1), "call UndoReconfigure", undoAndMove("012", "345", 1), "345", 1,
	},
	"or only one of its nodes": {
		func(_ *testing.T, f *fleet) { leaveSeals(f, "1", "moving", "3@1") }, move("012", "345", 1), "call UndoReconfigure", undoAndMove("012", "345", 1), "345", 1,
	},
	"or the old list of a move back": {
		func(_ *testing.T, f *fleet) {
			leaveSeals(f, "012", "retired", "3@1")
			leaveSeals(f, "345", "moving", "3@2")
		},
		move("345", "012", 2), "call UndoReconfigure", undoAndMove("345", "012", 2), "012", 2,
	},
	"release 0.2 is moving it to a longer list": {
		func(_ *testing.T, f *fleet) { leaveSeals(f, "01234", "moving", "5@1") }, move("012", "678", 1), "give the list and the version", move("012", "01234", 1), "01234", 1,
	},
	"release 0.2 has let it grow": {
		func(_ *testing.T, f *fleet) { leaveSeals(f, "01234", "strict", "5@1") }, move("012", "01256", 1), "in force on other nodes already", move("01234", "01256", 2), "01256", 2,
	},
	"release 0.2 has begun a Reseal": {
		func(_ *testing.T, f *fleet) { leaveSeals(f, "0", "void", "3") }, move("012", "345", 1), "repeat that command first", reseal("012", 0), "012", 0,
	},
}

// An unsafe command writes nothing, and what its error advises leads to a list in force.
func TestAChangeIsRefusedWithAdvice(t *testing.T) {
	for name, c := range refusals {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFleet(t, "012")
				if c.past != nil {
					c.past(t, f)
				}

				before := f.Seals()
				err := c.command(f)
				require.ErrorIs(t, err, redlock.ErrConfig)
				require.ErrorContains(t, err, c.says)
				require.Equal(t, before, f.Seals())

				if c.advice != nil {
					require.NoError(t, c.advice(f))
				}
				require.True(t, c.list == "" || f.Grants(c.list, c.version))
			})
		})
	}
}
