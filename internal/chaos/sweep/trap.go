package sweep

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// Trap holds back the message of a place on its way to or from each server. It must see all requests of a copy, from its
// start. Its methods are safe for concurrent use.
type Trap struct {
	place       Place
	stop        func()
	lifted      chan struct{}
	connections connections[trappedConnection]

	mu       sync.Mutex
	seen     map[int]int // the requests of the place's form, by server
	held     int         // on how many servers the message is held back
	isLifted bool
}

type trappedConnection struct {
	decoder    wire.Decoder
	holdsReply atomic.Bool
}

// NewTrap returns a trap that calls stop as soon as the copy has come to the place on a majority of its servers. That is
// before any timeout of a lock that asks them all at once; one that asks in turn has to time out on the first.
func NewTrap(place Place, stop func()) *Trap {
	return &Trap{place: place, stop: stop, lifted: make(chan struct{}), seen: make(map[int]int)}
}

// Gate returns the gate for the copy's proxy before a server.
func (t *Trap) Gate(server int) faultproxy.Gate {
	return faultproxy.Gate{
		Request: func(ctx context.Context, chunk []byte) {
			conn := t.connections.track(ctx)
			isAtPlace, isPast := t.count(server, conn.decoder.Feed(chunk))
			switch {
			case isPast: // a retry or a clean-up after a timeout, which a stopped process would not have sent
				faultproxy.HoldRequest(ctx, t.lifted)
			case isAtPlace && t.place.Moment == AtReply:
				conn.holdsReply.Store(true)
			case isAtPlace:
				t.countHeld()
				faultproxy.HoldRequest(ctx, t.lifted)
			}
		},
		Reply: func(ctx context.Context, _ []byte) {
			if t.connections.track(ctx).holdsReply.Swap(false) {
				t.countHeld()
				faultproxy.HoldReply(ctx, t.lifted)
			}
		},
	}
}

// count takes in a request, and tells whether it is that of the place, or a later one.
func (t *Trap) count(server int, commands []wire.Command) (isAtPlace, isPast bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.seen[server] >= t.place.number() {
		return false, true
	}
	t.seen[server] += t.place.countIn(commands...)
	return t.seen[server] >= t.place.number(), false
}

// countHeld notes that the message is held back on one more server, and stops the copy at a majority.
func (t *Trap) countHeld() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.held++
	if t.held == t.majority() && !t.isLifted { // after the lift nobody would resume the process
		t.stop()
	}
}

func (t *Trap) majority() int { return t.place.servers/2 + 1 }

// Held returns on how many servers the copy has come to the place.
func (t *Trap) Held() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.held
}

// HasSprung reports whether the copy has come to the place on any server.
func (t *Trap) HasSprung() bool { return t.Held() > 0 }

// HasStopped reports whether the copy has come to the place on a majority of its servers.
func (t *Trap) HasStopped() bool { return t.Held() >= t.majority() }

// Lift lets all messages go, now and later. It may be called again.
func (t *Trap) Lift() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.isLifted {
		t.isLifted = true
		close(t.lifted)
	}
}
