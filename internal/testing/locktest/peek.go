package locktest

import (
	"reflect"
	"sync"
	"time"
	"unsafe"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/memnode"
)

// This file is the one place where tests outside the root package reach private fields of its types, so that the
// library needs no code for tests. A field that was renamed makes the first test that needs it panic.

// privateField returns the field at the end of a path of field names. Pointers on the way are followed.
func privateField[Of any](of *Of, path ...string) reflect.Value {
	v := reflect.ValueOf(of)
	for _, name := range path {
		v = reflect.Indirect(v).FieldByName(name)
		if !v.IsValid() {
			panic("locktest: " + reflect.TypeFor[Of]().String() + " has no field " + name + " any more: change peek.go")
		}
	}
	return reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem() // #nosec G103 -- for tests alone
}

// peek returns a pointer to a private field of type T.
func peek[T, Of any](of *Of, path ...string) *T {
	return privateField(of, path...).Addr().Interface().(*T)
}

// Rules returns the rules of a real Locker with the default drift: those of quorum.go and clock.go.
var Rules = sync.OnceValue(func() protocol.Rules {
	l, err := redlock.New([]redlock.Node{redlock.NodeOver(memnode.New("unused", nil).Dialer())})
	if err != nil {
		panic(err)
	}
	defer l.Close()
	return RulesOf(l)
})

// RulesOf returns the rules of a Locker.
func RulesOf(l *redlock.Locker) protocol.Rules { return *peek[protocol.Rules](l, "rules") }

// SetRules replaces the rules of a Locker that has not been used yet. Every token of it then has these.
func SetRules(l *redlock.Locker, rules protocol.Rules) { *peek[protocol.Rules](l, "rules") = rules }

// NodesOf returns the nodes of a Locker.
func NodesOf(l *redlock.Locker) *nodeset.Set { return nodeset.Of(l) }

// NodeTimeoutOf returns the node timeout of a Locker.
func NodeTimeoutOf(l *redlock.Locker) time.Duration {
	return *peek[time.Duration](l, "settings", "nodeTimeout")
}

// SubscriptionsOf returns the subscriptions through which a Locker's waiters are woken.
func SubscriptionsOf(l *redlock.Locker) *waiters.Subscriptions {
	return *peek[*waiters.Subscriptions](l, "subscriptions")
}

// waitingLines is what tests use of [waiters.Lines], whose type arguments are private.
type waitingLines interface {
	Entries(name string) (joined []string, callers int)
	HandleWakeUp(who string, node int)
}

// LinesOf returns the lines in which a Locker's callers wait.
func LinesOf(l *redlock.Locker) waitingLines {
	return privateField(l, "lines").Interface().(waitingLines)
}

// StopListWatch keeps Lockers from comparing their lists of nodes with other clients', for tests that count or plan
// the calls to a node.
func StopListWatch(lockers ...*redlock.Locker) {
	for _, l := range lockers {
		peek[nodeset.Lists](l, "lists").Stopped = true
	}
}

// ShowCrowd makes a Locker believe for good that so many Lockers use each of its nodes.
func ShowCrowd(l *redlock.Locker, lockers int) {
	for _, v := range NodesOf(l).Voters {
		v.Config().Patience.RecordLockers(lockers, clock.Longest) // no smaller count replaces one from the future
		v.RecordLockers(0)
	}
}

// SetQueueCapacity sets how many callers may wait in a FIFO queue, as far as this Locker is concerned.
func SetQueueCapacity(l *redlock.Locker, n int) {
	privateField(l, "lines").Elem().FieldByName("Capacity").SetInt(int64(n))
}

// DialerOf returns the way to a node.
func DialerOf(n redlock.Node) backend.Dialer { return *peek[backend.Dialer](&n, "dialer") }

// SetDialer changes the way to a node, and not the address by which it is known.
func SetDialer(n *redlock.Node, d backend.Dialer) { *peek[backend.Dialer](n, "dialer") = d }

// SetAddress changes the address by which New finds a node that is listed twice.
func SetAddress(n *redlock.Node, address string) { *peek[string](n, "where") = address }

// ErrorOf returns what New would report of a node's arguments.
func ErrorOf(n redlock.Node) error { return *peek[error](&n, "err") }

// GenerationOf returns how often the token of a lease was handed over before this holder got it.
func GenerationOf(lease *redlock.Lease) int { return int(*peek[uint32](lease, "hold", "gen")) }

// IsConfirmedBy reports whether node i counted in the last successful round of a lease.
func IsConfirmedBy(lease *redlock.Lease, i int) bool {
	mu := peek[sync.Mutex](lease, "hold", "driver", "mu")
	mu.Lock()
	defer mu.Unlock()
	return peek[protocol.State](lease, "hold", "driver", "state").Nodes[i].Confirmed
}

// SetLag sets by how much the quarantine of a node that was not used yet is longer.
func SetLag(v *node.Voter, lag time.Duration) {
	*peek[time.Duration](v, "pipeline", "Lag") = lag
	*peek[time.Duration](v, "pipeline", "trust", "config", "Lag") = lag
}

// ConfirmationOf returns the run_id of a node's server, and when its last confirmation began.
func ConfirmationOf(n *trust.State) (runID string, began clock.Instant) {
	return *peek[string](n, "server", "facts", "RunID"), *peek[clock.Instant](n, "confirmed", "AsOf")
}

// ConfirmedByRecord returns the run_id of the server of a Locker's first node, if its confirmation is another client's probe.
// Otherwise it returns "".
func ConfirmedByRecord(l *redlock.Locker) (runID string) {
	v := NodesOf(l).Voters[0]
	mu := peek[sync.Mutex](v, "mu")
	mu.Lock()
	defer mu.Unlock()

	state := reflect.Indirect(privateField(v, "pipeline", "trust")).Addr().Interface().(*trust.State)
	runID, _ = ConfirmationOf(state)
	if !*peek[bool](state, "confirmed", "isFromRecord") {
		return ""
	}
	return runID
}

// BucketOf returns the WithBucket of a lease.
func BucketOf(lease *redlock.Lease) string {
	return *peek[string](lease, "hold", "driver", "opts", "bucket")
}
