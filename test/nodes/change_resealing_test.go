package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// Commands beside clients that write the seal again, as they do after each eviction.

const (
	fleetSeal       = backend.SealPrefix + "lock:"
	fleetQuarantine = backend.QuarantinePrefix + "lock:"
)

// resealAsClient gives a seal in force another time and replication ID.
func resealAsClient(m *memnode.Node) {
	text, _, _ := m.Get(fleetSeal)
	if s, _ := seal.Parse(text); s.IsInForce() {
		m.Put(fleetSeal, s.Text(s.At+time.Millisecond, fmt.Sprint(m.Replid(), "/", s.At.Milliseconds())), 0)
	}
}

// losingEveryRace lets a client write the seal just before each write of the next command.
func losingEveryRace(f *fleet) *fleet {
	f.Hook = func(server rune, _ locktest.Pass) error {
		resealAsClient(f.Mems[server-'0'])
		return nil
	}
	return f
}

// beforeFirstWrite calls do just before the next command's first write to server 0.
func beforeFirstWrite(f *fleet, do func()) *fleet {
	var once sync.Once
	f.Hook = func(server rune, _ locktest.Pass) error {
		if server == '0' {
			once.Do(do)
		}
		return nil
	}
	return f
}

func resealWith(list string, opts ...redlock.Option) func(*fleet) error {
	return func(f *fleet) error { return f.Reseal(list, 0, opts...) }
}

// sealChange is a command that changes seals. Afterwards the clients of list get locks, unless that is "".
type sealChange struct {
	first   string
	before  func(*testing.T, *fleet)
	command func(*fleet) error
	list    string
	version int
	opts    []redlock.Option
}

func sealChanges() map[string]sealChange {
	cache, longer := []redlock.Option{redlock.WithCacheMode()}, []redlock.Option{longerMaxTTL}
	recorded := func(t *testing.T, f *fleet) { require.NoError(t, f.Reseal("012", 0)) }
	inCacheMode := func(t *testing.T, f *fleet) { require.NoError(t, f.Reseal("012", 0, cache...)) }
	return map[string]sealChange{
		"the same settings":    {first: "012", before: recorded, command: resealWith("012"), list: "012"},
		"another max TTL":      {first: "012", command: resealWith("012", longer...), list: "012", opts: longer},
		"more nodes":           {first: "0", command: resealWith("012"), list: "012"},
		"one node, cache mode": {first: "0", command: resealWith("0", cache...), list: "0", opts: cache},
		"into cache mode":      {first: "012", command: resealWith("012", cache...), list: "012", opts: cache},
		"out of cache mode":    {first: "012", before: inCacheMode, command: resealWith("012"), list: "012"},
		"a move":               {first: "012", command: move("012", "234", 1), list: "234", version: 1},
		"a repeated move":      {first: "012", before: cutMove(locktest.Close, "01"), command: move("012", "345", 1), list: "345", version: 1},
		"a move's last pass":   {first: "012", before: cutMove(locktest.Finish, "034"), command: move("012", "345", 1), list: "345", version: 1},
		"an undo":              {first: "012", before: cutMove(locktest.Close, "01"), command: undo("012", "345", 0), list: "012"},
		"retiring":             {first: "012", command: func(f *fleet) error { return f.Retire("012") }},
	}
}

// playSealChanges runs each command after disturb has prepared it, and requires that it works at the first try.
func playSealChanges(t *testing.T, disturb func(*fleet)) {
	for name, c := range sealChanges() {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFleet(t, c.first)
				if c.before != nil {
					c.before(t, f)
				}

				disturb(f)
				require.NoError(t, c.command(f))
				if c.list == "" {
					require.False(t, f.Grants(c.first, 0))
				} else {
					require.True(t, f.Grants(c.list, c.version, c.opts...))
				}
			})
		})
	}
}

// Each command of sealChanges succeeds at the first try, although a client reseals the node just before each write.
func TestAChangeWorksWhileClientsReseal(t *testing.T) {
	playSealChanges(t, func(f *fleet) { losingEveryRace(f) })
}

func TestAChangeWorksIfAClientSealsANodeThatWasEmpty(t *testing.T) {
	playSealChanges(t, func(f *fleet) {
		text, _, _ := f.Mems[0].Get(fleetSeal)
		if s, _ := seal.Parse(text); s.IsInForce() && s.N > 1 {
			f.Mems[0].Delete(fleetSeal)
			beforeFirstWrite(f, func() { f.Mems[0].Put(fleetSeal, text, 0) })
		}
	})
}

func TestAChangeWorksIfASealIsEvictedAfterItsRead(t *testing.T) {
	playSealChanges(t, func(f *fleet) {
		text, _, _ := f.Mems[0].Get(fleetSeal)
		if s, _ := seal.Parse(text); s.IsInForce() {
			beforeFirstWrite(f, func() { f.Mems[0].Delete(fleetSeal) })
		}
	})
}

func TestAChangeGivesUpOnASealThatComesAndGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "0")
		text, _, _ := f.Mems[0].Get(fleetSeal)
		var writes atomic.Int64
		f.Hook = func(rune, locktest.Pass) error {
			if f.Mems[0].Delete(fleetSeal); writes.Add(1)%2 == 0 {
				f.Mems[0].Put(fleetSeal, text, 0)
			}
			return nil
		}

		require.Regexp(t, "reseal has written nothing: mem0: reseal: it has lost its seal.*; then try again$", f.Reseal("0", 0))
	})
}

// Of two operators the slower one writes nothing, even if the other has left the same settings.
func TestReseal_WritesNothingAfterARivalCommand(t *testing.T) {
	for name, rival := range map[string]func(*fleet) error{
		"the same settings": resealWith("012"),
		"another max TTL":   resealWith("012", longerMaxTTL),
		"retiring":          func(f *fleet) error { return f.Retire("012") },
		"init with other settings, after an eviction": func(f *fleet) error {
			return errors.Join(unseal("012")(f), f.Client("012", 0, longerMaxTTL).InitForce(context.Background()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFleet(t, "012")

				var left []string
				err := f.Meanwhile(locktest.Close, func() {
					require.NoError(t, rival(f))
					for _, m := range f.Mems {
						resealAsClient(m)
					}
					left = f.Seals()
				}).Reseal("012", 0, redlock.WithCacheMode())

				require.ErrorContains(t, err, "has written nothing")
				require.Equal(t, left, f.Seals())
			})
		})
	}
}

// A record is bound to the exact text of a closed seal, so a command does not go on after that has changed.
func TestAClosedSealMustStayAsItWasWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "0")
		err := f.Meanwhile(locktest.Commit, func() {
			text, _, _ := f.Mems[0].Get(fleetSeal)
			s, _ := seal.Parse(text)
			f.Mems[0].Put(fleetSeal, s.Text(0, s.Replid), 0)
		}).Reseal("0", 0)
		require.ErrorContains(t, err, "must be repeated")
	})
}

// The advice of the error works: the repeated command succeeds.
func TestAChangeBlamesNoRivalForAnEviction(t *testing.T) {
	for _, key := range []string{fleetSeal, backend.ChangePrefix + "lock:"} {
		t.Run(key, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFleet(t, "012")
				err := f.Meanwhile(locktest.Commit, func() {
					for _, m := range f.Mems {
						m.Delete(key)
					}
				}).Reseal("012", 0, longerMaxTTL)
				require.ErrorContains(t, err, "set volatile-lru for the time of the change")
				require.NotContains(t, err.Error(), "another client")

				require.NoError(t, f.Reseal("012", 0, longerMaxTTL))
				require.True(t, f.Grants("012", 0, longerMaxTTL))
			})
		})
	}
}

// The closed seals keep the length of a quarantine that a client began after the read, although its node has lost it.
func TestARepeatedChangeOutlastsALateQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		end := time.Now().Add(30 * time.Second)
		f.Hook = func(server rune, pass locktest.Pass) error {
			if pass == locktest.Commit {
				return errors.New("OOM command not allowed")
			}
			if server == '0' {
				resealAsClient(f.Mems[0])
				f.Mems[0].Put(fleetQuarantine, "1", time.Until(end))
			}
			return nil
		}

		require.ErrorContains(t, f.Move("012", "345", 1), "must be repeated")
		_, left, _ := f.Mems[0].Get(fleetQuarantine)
		require.Equal(t, time.Until(end), left)

		f.Forget("0")
		require.NoError(t, f.Move("012", "345", 1))
		require.True(t, f.Grants("345", 1))
		require.False(t, time.Now().Before(end))
	})
}
