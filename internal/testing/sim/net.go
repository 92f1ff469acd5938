package sim

import (
	"container/heap"
	"fmt"
	"io"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
)

// The troubles of single messages, counted like faults.
const (
	lostRequest = "lost request"
	lostReply   = "lost reply"
	brokenOff   = "connection reset in a batch"
	repeated    = "repeated request"
	flushed     = "scripts flushed"
	slowMessage = "slow message"
	overtaken   = "a new connection overtook an old one"
)

// messageFaults are what FaultNames lists of them.
var messageFaults = []string{lostRequest, lostReply, brokenOff, repeated, flushed, slowMessage}

// Delay is how long a message takes: mostly little, sometimes far too much.
func (w *World) Delay() time.Duration {
	if w.chance(w.odds.slow) {
		return time.Duration(w.Rand.Int64N(int64(4 * w.set.TTL)))
	}
	usual := 2 * time.Millisecond
	if w.set.Far > 0 {
		usual = w.set.Far
	}
	return time.Duration(w.Rand.ExpFloat64() * float64(usual))
}

// chance is one in n while there is trouble.
func (w *World) chance(n int) bool { return !w.calm && w.Rand.IntN(n) == 0 }

// Calm ends the faults: whatever is on its way arrives within 10 ms, stopped
// processes go on, servers that are down start, and nothing gets lost any more.
func (w *World) Calm() {
	if w.calm {
		return
	}
	w.Note("calm")
	w.calm = true
	for i := range w.queue {
		if e := &w.queue[i]; e.soon && e.at > w.now {
			e.at = min(e.at, w.now+time.Duration(w.Rand.Int64N(int64(10*time.Millisecond))))
		}
	}
	heap.Init(&w.queue)
	for i := range w.hung {
		w.hung[i] = min(w.hung[i], w.now)
	}
	for c := range w.paused {
		w.paused[c] = min(w.paused[c], w.now)
		clear(w.links[c])
	}
	w.arms = [3]arm{}
}

// Send carries a batch of client c to node i and hands over what came back: the
// error is nil, or the connection broke. The batch may be executed long after
// whoever sent it has given up, as from the buffer of a stopped server. The batches of a connection are executed in
// their order, and none behind one that is lost. Their replies may come in any order, and the client keeps its own.
func (w *World) Send(c, i int, s *memnode.Session, calls []backend.Call, answered func(replies []backend.Reply, err error)) {
	phase := w.clients[c].Phase()
	m := &message{w: w, client: c, node: i, s: s, calls: calls, phase: phase, sent: w.now, answered: answered}
	if w.serial[s] == 0 {
		w.serial[s] = len(w.serial) + 1
	}
	w.streams[s] = append(w.streams[s], m)
	if w.chance(w.odds.lost) || w.now < w.links[c][i].requests || w.apart(c, i, w.host[s]) {
		w.met(lostRequest, phase)
		return
	}
	d := w.Delay()
	if w.Detour != nil && !w.calm {
		d += w.Detour(c, i, calls)
	}
	if d > w.set.TTL/10 {
		w.met(slowMessage, phase)
	}
	if w.set.Repeats && w.chance(50) {
		w.met(repeated, phase)
		again := &message{w: w, client: c, node: i, s: s, calls: calls, phase: phase, sent: w.now}
		w.soon(d+w.Delay(), again.arrive)
	}
	w.soon(d, m.arrive)
}

// met counts that a trouble met a client in a phase.
func (w *World) met(name, phase string) { w.Met[name+"/"+phase]++ }

// message is a batch on its way.
type message struct {
	w            *World
	client, node int
	s            *memnode.Session
	calls        []backend.Call
	phase        string
	sent         time.Duration
	here         bool                         // it has reached the node
	answered     func([]backend.Reply, error) // nil for one that is repeated
}

func (m *message) arrive() {
	w, i := m.w, m.node
	if w.now < w.hung[i] {
		w.soon(w.hung[i]-w.now, m.arrive)
		return
	}
	if m.answered == nil {
		m.execute()
		return
	}
	for m.here = true; len(w.streams[m.s]) > 0 && w.streams[m.s][0].here; {
		first := w.streams[m.s][0]
		w.streams[m.s] = w.streams[m.s][1:]
		first.execute()
	}
}

// exec lets the server of a connection execute calls.
func (w *World) exec(s *memnode.Session, calls []backend.Call, replies []backend.Reply) error {
	if w.Executing != nil {
		if after := w.Executing(w.host[s], calls); after != nil {
			defer after()
		}
	}
	return w.host[s].Exec(s, calls, replies)
}

func (m *message) execute() {
	w, i := m.w, m.node
	calls, cut := m.calls, w.chance(w.odds.reset) && m.answered != nil
	if cut {
		calls = calls[:w.Rand.IntN(len(calls)+1)]
	}
	replies := make([]backend.Reply, len(m.calls))
	host := w.host[m.s]
	if w.chance(w.odds.reset) {
		w.met(flushed, m.phase)
		host.FlushScripts()
	}
	err := w.exec(m.s, calls, replies)
	w.Note("node %d executes %d calls: %v", i, len(calls), err)
	if w.Trace != nil {
		for k := range calls {
			w.Trace(fmt.Sprintf("    %v %s %s: %v", calls[k].Op, calls[k].Key, calls[k].Token, replies[k].Code))
		}
	}
	if w.Executed != nil && err == nil {
		w.Executed(m.client, i, calls, replies, w.now-m.sent)
	}
	if pair := [2]int{m.client, i}; err == nil {
		if w.serial[m.s] < w.newest[pair] {
			w.Met[overtaken]++
		}
		w.newest[pair] = max(w.newest[pair], w.serial[m.s])
	}
	if m.answered == nil {
		return
	}
	if cut {
		w.met(brokenOff, m.phase)
		host.Sever(m.s)
		replies, err = nil, io.ErrUnexpectedEOF
	} else if w.chance(w.odds.lost) || w.now < w.links[m.client][i].replies || w.apart(m.client, i, host) {
		w.met(lostReply, m.phase)
		return
	}
	w.soon(w.Delay(), func() { m.answered(replies, err) })
}
