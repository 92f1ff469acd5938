package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/admin/change"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Commands that meet each other: repeated late, run by two operators, or given other nodes than they began with.

type fleet = locktest.Fleet

// leaveSeals puts a seal without a record, as in data of 0.2, on some servers.
func leaveSeals(f *fleet, servers, mode, list string) {
	for _, server := range servers {
		m := f.Mems[server-'0']
		m.Put(backend.SealPrefix+"lock:", fmt.Sprintf("v1|%s|%s|1000|0|0|%s", mode, list, m.Replid()), 0)
	}
}

func moved(from, to string, version int) func(*testing.T, *fleet) {
	return func(t *testing.T, f *fleet) { require.NoError(t, f.Move(from, to, version)) }
}

func retired(list string) func(*testing.T, *fleet) {
	return func(t *testing.T, f *fleet) { require.NoError(t, f.Retire(list)) }
}

var longerMaxTTL = redlock.WithMaxTTL(2 * time.Second)

// backFromASnapshot leads to the list "01234", whose server 1 has the seal of an earlier max TTL.
func backFromASnapshot(t *testing.T, f *fleet) {
	require.NoError(t, f.Reseal("01234", 0, longerMaxTTL))
	f.Mems[1].Delete(backend.ChangePrefix + "lock:") // as if Init had sealed it
	old := f.Mems[1].Snapshot()
	require.NoError(t, f.Reseal("01234", 0))
	f.Mems[1].KeepSnapshots()
	f.Mems[1].Restore(old)
}

func unseal(servers string) func(*fleet) error {
	return func(f *fleet) error {
		for _, server := range servers {
			f.Mems[server-'0'].Delete(backend.SealPrefix + "lock:")
		}
		return nil
	}
}

func cutMove(pass locktest.Pass, servers string) func(*testing.T, *fleet) {
	return func(t *testing.T, f *fleet) {
		require.ErrorContains(t, f.Cut(pass, servers).Move("012", "345", 1), "must be repeated")
	}
}

func move(from, to string, version int) func(*fleet) error {
	return func(f *fleet) error { return f.Move(from, to, version) }
}

func undo(from, to string, version int) func(*fleet) error {
	return func(f *fleet) error { return f.Undo(from, to, version) }
}

func undoAndMove(from, to string, version int) func(*fleet) error {
	return func(f *fleet) error {
		if err := f.Undo(from, to, version-1); err != nil {
			return err
		}
		return f.Move(from, to, version)
	}
}

func reseal(list string, version int) func(*fleet) error {
	return func(f *fleet) error { return f.Reseal(list, version) }
}

func retireAnd(list string, then func(*fleet) error) func(*fleet) error {
	return func(f *fleet) error {
		if err := f.Retire(list); err != nil {
			return err
		}
		return then(f)
	}
}

// cuts are the ways in which a pass may stop: on one node, on the old list, on the new one, on all.
func cuts(each func(pass locktest.Pass, servers string)) {
	for _, pass := range []locktest.Pass{locktest.Close, locktest.Commit, locktest.Open, locktest.Finish} {
		for _, servers := range []string{"0", "2", "4", "012", "34", "01234"} {
			each(pass, servers)
		}
	}
}

// A change that was cut anywhere is finished by its repetition, also after any one node has restarted empty.
func TestAChangeIsRepeated(t *testing.T) {
	testmain.Long(t)
	for name, c := range map[string]struct {
		command func(*fleet) error
		list    string
		version int
	}{
		"a move": {move("012", "234", 1), "234", 1}, "growth": {move("012", "01234", 1), "01234", 1}, "a Reseal": {reseal("01234", 0), "01234", 0},
	} {
		cuts(func(pass locktest.Pass, servers string) {
			for _, forgets := range []string{"", "0", "4"} {
				synctest.Test(t, func(t *testing.T) {
					what := fmt.Sprintf("%s, cut in %s on %s, and %q forgets", name, pass, servers, forgets)
					f := locktest.NewFleet(t, "012")
					_ = c.command(f.Cut(pass, servers))
					f.Forget(forgets)
					require.NoError(t, c.command(f), what)
					require.True(t, f.Grants(c.list, c.version), what)
					require.False(t, f.Grants("012", 0), what)
				})
			}
		})
	}
}

// An undo that was cut anywhere is finished by its repetition, or overtaken by the move.
func TestAnUndoIsRepeated(t *testing.T) {
	cuts(func(pass locktest.Pass, servers string) {
		for _, back := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFleet(t, "012")
				require.ErrorContains(t, f.Cut(locktest.Open, "234").Move("012", "234", 1), "must be repeated")
				_ = f.Cut(pass, servers).Undo("012", "234", 0)
				if back {
					require.NoError(t, f.Undo("012", "234", 0), "%s on %s", pass, servers)
				} else {
					require.NoError(t, f.Move("012", "234", 1), "%s on %s", pass, servers)
				}
				require.Equal(t, []bool{back, !back}, []bool{f.Grants("012", 0), f.Grants("234", 1)}, "%s on %s", pass, servers)
			})
		}
	})
}

// A whole command runs between two passes of another: exactly one of them succeeds, and one list grants.
func TestConcurrentChanges_ExactlyOneSucceeds(t *testing.T) {
	for _, pass := range []locktest.Pass{locktest.Close, locktest.Commit, locktest.Open, locktest.Finish} {
		for name, first := range map[string]func(*fleet) error{"a move": move("012", "678", 1), "a Reseal": reseal("01267", 0)} {
			t.Run(fmt.Sprintf("%s, before %s", name, pass), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := locktest.NewFleet(t, "012")
					var second error
					err := first(f.Meanwhile(pass, func() { second = f.Move("012", "345", 1) }))
					require.NotEqual(t, err == nil, second == nil, "%v; %v", err, second)
					if second == nil {
						require.True(t, f.Grants("345", 1))
						require.False(t, f.Grants("01267", 0))
						require.ErrorIs(t, first(f), redlock.ErrConfig)
					}
				})
			})
		}
	}
}

// A Reseal and a move that have each closed some nodes leave a way out.
func TestAMoveOvertakesAReseal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		require.ErrorContains(t, f.Cut(locktest.Close, "02").Reseal("012", 0), "must be repeated")
		require.ErrorContains(t, f.Cut(locktest.Close, "12").Move("012", "345", 1), "must be repeated")
		require.NoError(t, f.Move("012", "345", 1))
		require.True(t, f.Grants("345", 1))
	})
}

func TestReconfigure_GoesOnWithAReplacementForADeadNewServer(t *testing.T) {
	for _, pass := range []locktest.Pass{locktest.Close, locktest.Commit, locktest.Open} {
		for _, lists := range [][2]string{{"345", "346"}, {"01245", "01246"}} {
			t.Run(fmt.Sprintf("to %s, cut in %s", lists[0], pass), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := locktest.NewFleet(t, "012")
					require.ErrorContains(t, f.Cut(pass, "5").Move("012", lists[0], 1), "list an empty server in its place")

					f.Mems[5].Kill()
					require.ErrorContains(t, f.Move("012", lists[0], 1), "list an empty server in its place")
					require.ErrorContains(t, f.Move("012", lists[0], 1, f.Nodes("5")...), "list an empty server in its place")

					require.NoError(t, f.Move("012", lists[1], 1))
					require.NotEmpty(t, f.Seals()[6])
					require.True(t, f.Grants(lists[1], 1))
				})
			})
		}
	}
}

// Before the commit an undo needs nothing of the new list.
func TestAnUndoWithoutTheNewList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		cutMove(locktest.Close, "5")(t, f)
		require.NoError(t, f.Undo("012", "345", 0, f.Nodes("345")...))
		require.True(t, f.Grants("012", 0))
	})
}

func TestReconfigure_RefusesAnotherDatabaseOfTheSameServer(t *testing.T) {
	from, err := redlock.ParseNodes("redis://127.0.0.1:1/0")
	require.NoError(t, err)
	to, err := redlock.ParseNodes("redis://127.0.0.1:1/1")
	require.NoError(t, err)
	require.ErrorContains(t, locktest.OverList(t, to, 1).Reconfigure(t.Context(), from), "different databases")
}

// A node that was named as gone comes back with the old seal, and is retired by the repeated command.
func TestReconfigure_RetiresAGoneNodeThatIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		f.Mems[2].Kill()
		require.NoError(t, f.Move("012", "345", 1, f.Nodes("2")...))

		f.Mems[2].Start()
		require.ErrorContains(t, f.Cut(locktest.Close, "3").Move("012", "345", 1), "must be repeated")
		require.NoError(t, f.Move("012", "345", 1))
		require.Contains(t, f.Seals()[2], "|retired|")
	})
}

// A repeated command may write the addresses in another way and order, and name a server that has replaced another.
func TestAMoveIsRepeatedWithOtherAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		cutMove(locktest.Open, "5")(t, f)

		all := f.Nodes("210543")
		for i := range all {
			locktest.SetAddress(&all[i], fmt.Sprint("alias", i))
		}
		require.NoError(t, locktest.OverList(t, all[3:], 1).Reconfigure(t.Context(), all[:3]))

		f.Mems[5].Kill()
		require.True(t, f.Grants("346", 1))
		require.NoError(t, f.Move("012", "346", 1))
	})
}

// Commands that find nothing to do say so, and write nothing.
func TestAChangeWithNothingToDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		ctx := t.Context()
		before := f.Seals()
		isIdle := func(did change.Outcome, err error) bool {
			require.NoError(t, err)
			require.Equal(t, did.Idle, slices.Equal(before, f.Seals()))
			before = f.Seals()
			return did.Idle
		}

		require.True(t, isIdle(change.Init(ctx, nodeset.Of(f.Client("012", 0)), nil)))
		require.False(t, isIdle(change.InitForce(ctx, nodeset.Of(f.Client("678", 0)))))
		require.True(t, isIdle(nodeset.CommandAPIOf(f.Client("012", 0)).UndoReconfigure(ctx, f.Nodes("678"), nil)))
		for _, idle := range []bool{false, true} {
			require.Equal(t, idle, isIdle(nodeset.CommandAPIOf(f.Client("234", 1)).Reconfigure(ctx, f.Nodes("012"), nil)))
			require.Equal(t, idle, isIdle(change.Retire(ctx, nodeset.Of(f.Client("6", 0)))))
		}
	})
}

// An error says whether anything was written.
func TestReconfigure_SaysWhatItHasWrittenWhenCanceled(t *testing.T) {
	for pass, says := range map[locktest.Pass]string{"": "has written nothing", locktest.Commit: "UndoReconfigure on a Locker with the old list, list version 0", locktest.Finish: "before you give clients the new list"} {
		t.Run(says, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFleet(t, "012")
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if pass == "" {
					f.Mems[3].Hang()
					time.AfterFunc(time.Millisecond, cancel)
				}
				f.Meanwhile(pass, func() { cancel(); time.Sleep(time.Millisecond) })

				err := f.Client("345", 1).Reconfigure(ctx, f.Nodes("012"))
				require.ErrorIs(t, err, context.Canceled)
				require.ErrorContains(t, err, says)
			})
		})
	}
}

// A record counts only beside the very seal that it names. So a client may take the time out of its own list's seal
// alone, and not out of one that it has met in a write.
func TestClientsLeaveClosedAndRetiredSealsAlone(t *testing.T) {
	for name, meet := range map[string]func(*testing.T, *fleet) *redlock.Locker{
		"the Locker of a change that has stopped": func(t *testing.T, f *fleet) *redlock.Locker {
			l := f.Cut(locktest.Commit, "012345").Client("345", 1)
			require.ErrorContains(t, l.Reconfigure(t.Context(), f.Nodes("012")), "must be repeated")
			return l
		},
		"a client that has begun a quarantine": func(t *testing.T, f *fleet) *redlock.Locker {
			f.Forget("012")
			l := f.Client("012", 0)
			require.ErrorIs(t, tryOnce(t, l, "x"), redlock.ErrQuarantined)
			require.NoError(t, f.Move("012", "345", 1))
			return l
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFleet(t, "012")
				l := meet(t, f)
				before := f.Seals()

				for range 3 {
					time.Sleep(time.Minute)
					require.ErrorIs(t, tryOnce(t, l, "x"), redlock.ErrConfig)
				}
				require.Equal(t, before, f.Seals())
			})
		})
	}
}

// Ctrl-C during the last read closes no node.
func TestAChangeThatEndsBeforeItsFirstPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		before, l := f.Seals(), f.Client("345", 1)
		ctx = nodeset.WithProgress(ctx, func(p nodeset.Progress) {
			if p.Done { // the old list is empty, so its scan is the last read
				cancel()
			}
		})

		err := l.Reconfigure(ctx, f.Nodes("012"))
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorContains(t, err, "has written nothing")
		synctest.Wait()
		require.Equal(t, before, f.Seals())
	})
}

// A Locker that is closed while it scans the old list does not go on to close that.
func TestCloseEndsAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		for _, m := range f.Mems[:3] {
			for i := range 500 {
				m.Put(fmt.Sprint("lock:cache:", i), "v", 0)
			}
			m.Delay(10 * time.Millisecond)
		}
		before, l := f.Seals(), f.Client("345", 1)
		time.AfterFunc(200*time.Millisecond, func() { _ = l.Close() })

		err := l.Reconfigure(t.Context(), f.Nodes("012"))
		require.ErrorIs(t, err, redlock.ErrClosed)
		require.ErrorContains(t, err, "has written nothing")
		time.Sleep(time.Minute)
		require.Equal(t, before, f.Seals())
	})
}

// A ticket in one group keeps all groups of a Shard as they are.
func TestAShardIsResealedWholeOrNotAtAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		require.NoError(t, f.Client("345", 0).InitForce(t.Context()))
		ticketFor(t, f.Client("012", 0), "x", time.Hour)
		before, longer := f.Seals(), redlock.WithMaxTTL(2*time.Second)
		require.ErrorContains(t, redlock.Shard(f.Client("012", 0, longer), f.Client("345", 0, longer)).Reseal(t.Context()),
			`a ticket for the lock "x": is valid until`)
		require.Equal(t, before, f.Seals())
	})
}

// After a Reseal to a shorter max TTL, every command keeps the quarantine for the longer leases.
func TestALongQuarantineOutlastsTheNextCommand(t *testing.T) {
	long := []redlock.Option{redlock.WithMaxTTL(40 * time.Second), redlock.WithTTL(40 * time.Second)}
	for name, next := range map[string]func(*testing.T, *fleet) (list string, version int){
		"a move": func(t *testing.T, f *fleet) (string, int) { moved("012", "345", 1)(t, f); return "345", 1 },
		"a Reseal": func(t *testing.T, f *fleet) (string, int) {
			require.NoError(t, f.Reseal("01234", 0))
			return "01234", 0
		},
		"a move that is cut, and whose new nodes restart": func(t *testing.T, f *fleet) (string, int) {
			cutMove(locktest.Open, "345")(t, f)
			f.Forget("345")
			moved("012", "345", 1)(t, f)
			return "345", 1
		},
		"Init": func(t *testing.T, f *fleet) (string, int) {
			f.Forget("12")
			require.NoError(t, f.Client("012", 0).Init(t.Context()))
			return "012", 0
		},
		"InitForce": func(t *testing.T, f *fleet) (string, int) {
			f.Forget("12")
			require.ErrorIs(t, f.Client("012", 0).InitForce(t.Context()), redlock.ErrQuarantined)
			return "012", 0
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFleet(t, "012", long...)
				held, err := f.Client("012", 0, long...).Acquire(t.Context(), "granted", redlock.WithoutRenewal())
				require.NoError(t, err)
				synctest.Wait() // a holder that is still connecting would seal a majority that forgets

				require.NoError(t, f.Reseal("012", 0))
				require.True(t, f.Grants(next(t, f)))
				require.ErrorIs(t, held.Err(), redlock.ErrLost, "the long lease has ended before the next one is granted")
			})
		})
	}
}

// A round does not wait for a minority, so a new client can win a lock before it learns of the retirement.
func TestRetireRefusesAClientOnceTheNodeHasAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const answersAfter = 20 * time.Millisecond
		f := locktest.NewFleet(t, "012")
		require.NoError(t, f.Retire("2"))
		f.Mems[2].Delay(answersAfter)
		l := f.Client("012", 0)

		_, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err, "the other two nodes are a quorum")

		time.Sleep(10 * answersAfter)
		_, err = l.TryAcquire(t.Context(), "y")
		require.ErrorIs(t, err, redlock.ErrSealed)
		_, err = f.Client("013", 0).TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrHeld, "that lease excludes the clients of the new list")
	})
}

// A lease outlives the retirement of a minority, and no other foreign seal.
func TestRetireEndsNoLease(t *testing.T) {
	for name, c := range map[string]struct {
		seal  string
		lives bool
	}{
		"retired by hand":         {"", true},
		"retired by a move":       {"retired|3@1", false},
		"sealed for another list": {"strict|5", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFleet(t, "012")
				l := f.Client("012", 0)
				lease, err := l.Acquire(t.Context(), "x")
				require.NoError(t, err)
				require.NoError(t, f.Retire("2"))
				if c.seal != "" {
					f.Mems[2].Put(backend.SealPrefix+"lock:", "v1|"+c.seal+"|1000|0|0|"+f.Mems[2].Replid(), 0)
				}

				time.Sleep(time.Minute)
				require.Equal(t, c.lives, lease.Err() == nil, "%v", lease.Err())

				_, err = l.TryAcquire(t.Context(), "y")
				require.ErrorIs(t, err, redlock.ErrConfig)
				if c.lives {
					_, err = f.Client("013", 0).TryAcquire(t.Context(), "x")
					require.ErrorIs(t, err, redlock.ErrHeld)
				}
			})
		})
	}
}

// Beside a retired node, a renewal still counts only on nodes that have kept their data.
func TestRetire_LeaseIsLostIfAnotherNodeRestartsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		lease, err := f.Client("012", 0).Acquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, f.Retire("2"))
		time.Sleep(time.Second)
		f.Forget("1")
		time.Sleep(2 * time.Second)
		require.ErrorIs(t, lease.Err(), redlock.ErrLost)
	})
}

// Once one node has recorded a Reseal as done, its list is the old one of the next change.
func TestAMoveAfterAResealWhoseLastPassWasCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		require.ErrorContains(t, f.Cut(locktest.Finish, "012").Reseal("01234", 0), "must be repeated")
		require.ErrorContains(t, f.Cut(locktest.Commit, "6").Move("01234", "678", 1), "must be repeated")
		require.NoError(t, f.Undo("01234", "678", 0))
	})
}

// A move that has opened its list cannot be undone, so no ticket may keep it from its end.
func TestATicketDoesNotBlockAnOpenedMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		ticketFor(t, f.Client("012", 0), "x", time.Hour)
		leaveSeals(f, "01245", "moving", "3@1")
		require.ErrorContains(t, f.Move("012", "345", 1), "to go back, call UndoReconfigure")

		leaveSeals(f, "3", "strict", "3@1")
		require.NoError(t, f.Move("012", "345", 1))
	})
}

func TestAChangeNeedsTheKeysOfEveryOldNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		before := f.Seals()
		f.Mems[1].Refuse(backend.Keys, errors.New("ERR unknown command 'scan'"))
		require.ErrorContains(t, f.Move("012", "345", 1), "mem1: scan: refused ERR unknown command 'scan'")
		require.Equal(t, before, f.Seals())
	})
}

// A counter on one node may have given a token together with a node that is gone.
func TestReconfigure_HeedsTheCounterOfOneNodeIfAnotherIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		f.Mems[0].Put(backend.FencePrefix+"lock:x", fmt.Sprint(time.Now().Add(time.Hour).UnixMicro()), time.Hour)
		require.ErrorContains(t, f.Move("012", "345", 1, f.Nodes("2")...), `fencing token of the lock "x"`)
		require.NoError(t, f.Move("012", "345", 1))
	})
}

func TestACopyGivesUpOnARecordThatKeepsChanging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		f.Mems[0].Put(backend.FencePrefix+"lock:x", "1000", time.Hour)
		changes := 0
		l := locktest.Through(t, f.Mems[3:4], func(_ int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if slices.ContainsFunc(calls, locktest.IsRecordWrite) {
				changes++
				f.Mems[3].Put(backend.FencePrefix+"lock:x", fmt.Sprint(changes), time.Hour)
			}
			return next(calls, replies)
		}, redlock.WithListVersion(1))
		require.ErrorContains(t, l.Reconfigure(t.Context(), f.Nodes("012")), "keeps changing while the nodes are closed")
	})
}

// A forgotten client has sealed the one node of its list again. The repeated Reseal repairs that.
func TestReseal_RepairsTheSealOfAnOutdatedClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "0")
		require.NoError(t, f.Reseal("012", 0))
		f.Forget("0")
		require.True(t, f.Grants("0", 0), "a list of one has no witness")
		require.NoError(t, f.Reseal("012", 0))
		require.Equal(t, []bool{false, true}, []bool{f.Grants("0", 0), f.Grants("012", 0)})
	})
}

// Two runs of one Reseal stop each other, and a node restarts. No client has the new list yet, so none seals that node.
func TestAResealThatWasClosedAgainCanBeFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "0")
		require.ErrorContains(t, f.Cut(locktest.Finish, "012").Reseal("012", 0), "must be repeated")
		require.ErrorContains(t, f.Cut(locktest.Close, "01").Reseal("012", 0), "must be repeated")

		const key = backend.ChangePrefix + "lock:"
		record, _, _ := f.Mems[0].Get(key)
		require.Contains(t, record, `"committed"`)
		f.Mems[0].Put(key, strings.Replace(record, `"committed"`, `"done"`, 1), 0) // the first run's last write comes late
		f.Forget("1")

		require.NoError(t, f.Reseal("012", 0))
		require.True(t, f.Grants("012", 0))
	})
}

// A server has replaced another since the last change, so that change's record does not name it.
func TestAResealIsRepeatedAfterAReplacement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "0")
		require.NoError(t, f.Reseal("012", 0))

		f.Mems[2].Kill()
		require.True(t, f.Grants("013", 0))

		require.ErrorContains(t, f.Cut(locktest.Close, "0").Reseal("013", 0, redlock.WithMaxTTL(2*time.Second)),
			"to go back, run it with the old nodes and settings")
		require.NoError(t, f.Reseal("013", 0))
		require.True(t, f.Grants("013", 0))
	})
}

// The Cluster of a mixed list has its fewer votes already, and another node is still closed.
func TestAResealToFewerVotesIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := locktest.NewFleet(t, "9"), otherFake("c", 3)
		require.NoError(t, locktest.OverList(t, append(c.Votes(3), f.Nodes("01")...), 0).InitForce(t.Context()))
		cut := locktest.OverList(t, append(c.Votes(1), f.Cut(locktest.Open, "1").Nodes("01")...), 0)
		require.ErrorContains(t, cut.Reseal(t.Context()), "must be repeated")

		f.Hook = nil
		require.NoError(t, locktest.OverList(t, append(c.Votes(1), f.Nodes("01")...), 0).Reseal(t.Context()))
	})
}

// A second run and an undo have each closed one new node while the first run ends, and another node restarts.
func TestAMoveIsFinishedAfterThreeRunsHaveStoppedEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		require.ErrorContains(t, f.Cut(locktest.Open, "034").Move("012", "034", 1), "must be repeated")
		require.ErrorContains(t, f.Cut(locktest.Close, "0123").Undo("012", "034", 0), "must be repeated")
		undoing := f.Mems[4].Snapshot()
		require.NoError(t, f.Move("012", "034", 1))

		f.Mems[4].KeepSnapshots()
		f.Mems[4].Restore(undoing)
		f.Forget("3")

		require.NoError(t, f.Move("012", "034", 1))
		require.True(t, f.Grants("034", 1))
	})
}
