package simjobs

import (
	"context"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is a process with a Locker, and the faults that it meets at one of its requests.

// The faults of a process.
const (
	paused    = "host paused"        // its requests, replies and timers stand still
	crashed   = "host crashed"       // nothing of it reaches a node any more
	deaf      = "host loses replies" // its requests arrive
	cutOff    = "host cut off"       // its requests do not arrive
	cancelled = "context cancelled"
)

// trap is a fault that waits for a request of a process.
type trap struct {
	fault    string
	requests int  // so many pass before it
	behind   bool // it springs when the request has reached the node, and not before
	atWrite  bool // only the requests that write a record under the lock count
	lasts    time.Duration
	sprung   func()
}

// newTrap draws one of faults, within so many requests.
func (w *world) newTrap(requests int, faults ...string) *trap {
	return &trap{
		fault: pick(w, faults...), requests: w.rand.IntN(requests), behind: w.oneIn(2),
		lasts: w.upTo(pick(w, 100*time.Millisecond, time.Second, 3*ttl)),
	}
}

// process is a Locker with a clock and connections of its own.
type process struct {
	*redlock.Locker
	skew atomic.Int64 // of its clock, in ns

	springing sync.Mutex // so that no request passes between the one that springs a trap and the fault

	mu    sync.Mutex
	trap  *trap
	fault string
	until time.Time // when fault ends, unless it is a crash
}

// start returns a process whose clock is off by skew, and that is a fraction of a millisecond from each node.
func (w *world) start(skew time.Duration) *process {
	p := new(process)
	p.skew.Store(int64(skew))
	var nodes []redlock.Node
	for _, n := range w.nodes {
		nodes = append(nodes, redlock.NodeOver(link{n.Dialer(), p, w.upTo(time.Millisecond)}))
	}
	l, err := redlock.New(nodes, locktest.NoLog, redlock.WithClock(p))
	if err != nil {
		w.t.Fatal(err)
	}
	locktest.StopListWatch(l) // its polls would be most of the work of a simulated week
	p.Locker = l
	return p
}

// Now returns the time by the process's clock.
func (p *process) Now() time.Time { return time.Now().Add(time.Duration(p.skew.Load())) }

// AfterFunc is time.AfterFunc, but f waits for the end of a pause.
func (p *process) AfterFunc(d time.Duration, f func()) func() bool {
	return time.AfterFunc(d, func() {
		p.awake()
		f()
	}).Stop
}

// arm sets the trap for the next requests; nil for none.
func (p *process) arm(t *trap) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.trap = t
}

// suffer begins a fault now.
func (p *process) suffer(fault string, d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.fault != crashed {
		p.fault, p.until = fault, time.Now().Add(d)
	}
}

// suffers returns whether the process has a fault now, and until when.
func (p *process) suffers(fault string) (until time.Time, now bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.until, p.fault == fault && (fault == crashed || time.Now().Before(p.until))
}

func (p *process) has(fault string) bool {
	_, now := p.suffers(fault)
	return now
}

// awake waits for the end of a pause.
func (p *process) awake() {
	if until, now := p.suffers(paused); now {
		time.Sleep(time.Until(until))
	}
}

// due counts a request, and returns the trap if this request springs it.
func (p *process) due(calls []backend.Call) *trap {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.trap
	writes := locktest.IsHolderWrite
	if t == nil || t.atWrite && !slices.ContainsFunc(calls, writes) {
		return nil
	}
	t.requests--
	if t.requests >= 0 {
		return nil
	}
	p.trap = nil
	return t
}

func (p *process) spring(t *trap, behind bool) {
	if t != nil && t.behind == behind {
		p.suffer(t.fault, t.lasts)
		t.sprung()
	}
}

// link is the way from a process to a node.
type link struct {
	backend.Dialer
	p    *process
	trip time.Duration // there, or back
}

// Dial returns a connection that has the faults of its process.
func (l link) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	if l.p.has(crashed) {
		return nil, os.ErrClosed
	}
	conn, err := l.Dialer.Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	return locktest.Intercept(conn, func(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		var t *trap
		isWork := slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Key == key })
		if isWork {
			l.p.springing.Lock()
			t = l.p.due(calls)
			l.p.spring(t, false)
			l.p.springing.Unlock()
		}
		if !l.passes(l.p.has(cutOff), timeout) {
			return os.ErrDeadlineExceeded
		}
		err := next(calls, replies)
		l.p.spring(t, true)
		if !l.passes(isWork && l.p.has(deaf), timeout) {
			return os.ErrDeadlineExceeded
		}
		return err
	}), nil
}

// passes takes the time of one way, and reports whether the message arrives.
func (l link) passes(lost bool, timeout time.Duration) bool {
	l.p.awake()
	if lost || l.p.has(crashed) {
		time.Sleep(timeout)
		return false
	}
	time.Sleep(l.trip)
	return true
}
