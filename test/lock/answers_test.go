package lock_test

import (
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file asks whether a caller is told the truth. It plays each call of answers_calls_test.go again and again, and lets
// a mishap befall its first request, then its second, and so on. A call may say that it does not know, but nothing false.
//
// No mishap costs a node its data or outlasts a lease, so every lease stays valid, and only a call's own setup makes a rival.

// mishap is what befalls one batch on its way to a node or back.
type mishap struct {
	name   string
	lasts  time.Duration // for how long the node is out of reach, even for a new connection
	recurs bool          // while it lasts, it also befalls every later batch but a connection check
	befall func(b batch, n *memnode.Node) error
}

const (
	stallFor  = 3 * time.Second
	restartIn = time.Second           // of a proxy
	briefly   = 20 * time.Millisecond // outlasts a first acquire

	// soon bounds the time from the end of a mishap to the end of a call: the first lock after a black hole takes up to
	// 2.5 s (docs/design/pacing.md). It is well below the TTL, which a call must not wait out.
	soon = 3 * time.Second
)

var mishaps = []mishap{
	{name: "the reply is lost in a reset", befall: resetAfter},
	{name: "all replies are lost in resets", lasts: 500 * time.Millisecond, recurs: true, befall: resetAfter},
	{name: "the request is lost in a reset", befall: func(batch, *memnode.Node) error { return io.EOF }},
	{name: "the reply is lost in a proxy's restart", lasts: restartIn, befall: func(b batch, n *memnode.Node) error {
		n.RefuseNew(true)
		time.AfterFunc(restartIn, func() { n.RefuseNew(false) })
		return b.loseReply(io.EOF)
	}},
	{name: "the node stalls", lasts: stallFor, befall: func(b batch, n *memnode.Node) error {
		n.Hang()
		time.AfterFunc(stallFor, n.Resume)
		return b.send()
	}},
	{name: "the request is lost in silence", befall: func(b batch, _ *memnode.Node) error { return b.staySilent() }},
	{name: "the reply is lost in silence", befall: func(b batch, _ *memnode.Node) error {
		_ = b.loseReply(nil)
		return b.staySilent()
	}},
	{name: "the reply is slow", befall: func(b batch, _ *memnode.Node) error { return b.delayReply(200 * time.Millisecond) }},
	{name: "the reply is late", befall: func(b batch, _ *memnode.Node) error { return b.delayReply(700 * time.Millisecond) }},
}

func resetAfter(b batch, _ *memnode.Node) error { return b.loseReply(io.EOF) }

// loseReply lets the node run the batch, and returns err in place of the replies.
func (b batch) loseReply(err error) error {
	_ = b.send()
	clear(b.replies)
	return err
}

// staySilent waits until the client gives the connection up.
func (b batch) staySilent() error {
	b.pause(b.limit)
	return os.ErrDeadlineExceeded
}

func (b batch) delayReply(d time.Duration) error {
	err := b.send()
	if !b.pause(d) {
		clear(b.replies)
		return os.ErrClosed
	}
	return err
}

// cast is the nodes of a play and the settings of its Lockers.
type cast struct {
	nodes     int
	down      int  // so many of the first nodes are down
	downEarly bool // they are down before the call's setup, and so lack its keys
	downHangs bool // they hang, and are not killed
	hitsAll   bool // the mishap befalls every node, and not just the last
	waits     bool // the Lockers have WithQuorumWait
	mode      string
}

const (
	byDefault      = "default"
	withLedger     = "cache mode"
	withBestEffort = "best effort"
	withLongTTL    = "long TTL"
)

func (c cast) options() (opts []redlock.Option) {
	if c.waits {
		opts = append(opts, redlock.WithQuorumWait(time.Minute))
	}

	switch c.mode {
	case withLedger:
		opts = append(opts, redlock.WithCacheMode())
	case withBestEffort:
		opts = append(opts, redlock.WithBestEffort())
	case withLongTTL:
		opts = append(opts, redlock.WithTTL(time.Minute))
	}
	return opts
}

// isRedundant reports whether c sets a flag that makes no difference.
func (c cast) isRedundant() bool {
	if c.nodes == 1 && c.hitsAll {
		return true
	}
	hasDownFlag := c.downEarly || c.downHangs
	return hasDownFlag && c.down == 0
}

// allCasts returns every cast of one to five nodes.
func allCasts() (all []cast) {
	for nodes := 1; nodes <= 5; nodes++ {
		for down := 0; 2*down < nodes; down++ {
			for _, mode := range []string{byDefault, withLedger, withBestEffort, withLongTTL} {
				for flags := range 16 {
					c := cast{nodes, down, flags&1 != 0, flags&2 != 0, flags&4 != 0, flags&8 != 0, mode}
					if !c.isRedundant() {
						all = append(all, c)
					}
				}
			}
		}
	}
	return all
}

// play is one run of a call, with one mishap.
type play struct {
	*world
	cast
	mishap
	at int // the number of the batch that the mishap befalls, from 0

	l *redlock.Locker // makes the call

	mu      sync.Mutex
	armed   bool
	batches map[int]int // by node: how many it was sent while armed
	hitAt   time.Time   // when the mishap last befell a batch
}

func (p *play) carry(b batch) error {
	if p.countBatch(b) {
		return p.befall(b, p.mems[b.node])
	}
	return b.send()
}

// countBatch counts a batch for a node, and reports whether the mishap befalls it.
func (p *play) countBatch(b batch) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	firstTarget := len(p.mems) - 1
	if p.hitsAll {
		firstTarget = p.down
	}
	if !p.armed || b.node < firstTarget {
		return false
	}

	number := p.batches[b.node]
	p.batches[b.node]++
	if number == p.at {
		p.hitAt = time.Now()
		return true
	}

	isLasting := number > p.at && time.Since(p.hitAt) < p.lasts
	return p.recurs && isLasting && !b.has(backend.Hello)
}

func (p *play) arm(armed bool) (hitAt time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.armed = armed
	return p.hitAt
}

// exposed returns a Locker whose batches the mishap can befall.
func (p *play) exposed(opts ...redlock.Option) *redlock.Locker {
	l := p.linked(link{carry: p.carry, listen: backend.Listener.Listen}, opts...)
	locktest.StopListWatch(l)
	return l
}

func (p *play) takeDown() {
	if p.downHangs {
		p.mems[:p.down].Hang()
	} else {
		p.mems[:p.down].Kill()
	}
}

// run makes the call under test, once its setup is done. busy is for how long the call works or waits for a holder.
func (p *play) run(busy time.Duration, call func()) {
	p.t.Helper()
	time.Sleep(50 * time.Millisecond)
	p.takeDown()

	p.arm(true)
	call()
	if hitAt := p.arm(false); !hitAt.IsZero() {
		require.LessOrEqual(p.t, time.Since(hitAt), p.lasts+soon+busy, "the call went on although a quorum was back")
	}
}

// recover waits until the mishap is over, and the Locker has sent what it owes.
func (p *play) recover() { time.Sleep(p.lasts + soon) }

// isKnown requires that err says nothing but that too few nodes have answered, and reports whether err is nil.
func (p *play) isKnown(err error) bool {
	p.t.Helper()
	if err != nil {
		require.ErrorIs(p.t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(p.t, err, redlock.ErrLost)
		require.NotErrorIs(p.t, err, redlock.ErrConfig)
	}
	return err == nil
}

// succeeds is isKnown for a call that WithQuorumWait applies to.
func (p *play) succeeds(err error) bool {
	p.t.Helper()
	if p.waits {
		require.NoError(p.t, err)
	}
	return p.isKnown(err)
}

func (p *play) quorum() int { return len(p.mems)/2 + 1 }

// isHeldBy reports whether a quorum of the nodes stores the token for a lock, be they up or down.
func (p *play) isHeldBy(token, name string) bool {
	stored := 0
	for _, n := range p.mems {
		value, _, _ := n.Get(locktest.DefaultPrefix + name)
		readers, _ := n.Readers(locktest.DefaultPrefix + name)
		if value == token || slices.Contains(readers, token) {
			stored++
		}
	}
	return stored >= p.quorum()
}

// leaveBareQuorum makes the next caller win a lock on the first nodes only, as is usual under contention. The others
// have a rival's key for d.
func (p *play) leaveBareQuorum(name string, d time.Duration) {
	first := 0
	if p.downEarly {
		first = p.down
	}
	p.mems[first+p.quorum():].Put(locktest.DefaultPrefix+name, "a rival's vote", d)
}

// playCall plays a call with the mishap at one batch, and reports whether the call had so many.
func playCall(t *testing.T, call answerCall, c cast, m mishap, at int) (isHit bool) {
	t.Helper()
	name := fmt.Sprintf("%+v, %s, batch %d", c, m.name, at)
	inCase(t, name, setup{nodes: c.nodes, delay: time.Millisecond, opts: c.options()}, func(t *testing.T, w *world) {
		p := &play{world: w, cast: c, mishap: m, at: at, batches: map[int]int{}}
		defer func() {
			isHit = !p.arm(false).IsZero()
			time.Sleep(m.lasts) // a stalled node would hold up Close
		}()

		p.l = p.exposed()
		require.NoError(t, p.l.Health(w.ctx).Err())
		if c.downEarly {
			p.takeDown()
		}
		call.play(t, p)
	})
	return isHit
}

// maxBatches ends the plays of a call that sends requests for as long as it lasts.
const maxBatches = 24

// A prime stride makes the flags of the chosen casts differ.
var stride = flag.Int("answers.stride", 127, "play one in this many casts in TestAnswers; 1 takes over half an hour on two cores, and more than 10 GB")

// Each call meets each mishap on one node, on three of which one is down, and on a share of the other casts that differs
// from one pair to the next.
func TestAnswers_AreTrueWhateverIsLost(t *testing.T) {
	casts := allCasts()
	always := []cast{{nodes: 1, mode: byDefault}, {nodes: 3, down: 1, waits: true, mode: byDefault}}

	for i, call := range answerCalls() {
		t.Run(call.name, func(t *testing.T) {
			t.Parallel()
			for j, m := range testmain.FirstOrAll(t, mishaps...) {
				for k, c := range casts {
					hasTurn := !testmain.Short(t) && (k+i*len(mishaps)+j)%*stride == 0
					isChosen := hasTurn || slices.Contains(always, c)
					isRefused := call.isNotForCaches && c.mode == withLedger
					if !isChosen || isRefused {
						continue
					}

					for at := range maxBatches {
						if isHit := playCall(t, call, c, m, at); !isHit {
							break
						}
					}
				}
			}
		})
	}
}

// The nodes that are down fail an extend at once, and the first refusal then decides its round, before a quorum has answered.
func TestAnswers_ExtendDoesNotWaitIfAQuorumVotes(t *testing.T) {
	twoDown := cast{nodes: 5, down: 2, waits: true, mode: byDefault}
	for _, m := range mishaps {
		playCall(t, answerCall{play: playExtendBesideKey}, twoDown, m, 0)
	}
}
