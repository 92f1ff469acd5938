package interleave

import (
	"cmp"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"
)

// Odds say how unkind a schedule is.
type Odds struct {
	Stall   int           // one stop in so many takes long, for one goroutine…
	Freeze  int           // …or for all; 0 for never
	Longest time.Duration // …and this at most
}

// Schedule is one run.
type Schedule struct {
	rand    *rand.Rand
	odds    Odds
	mu      sync.Mutex
	parked  []*task
	known   int // so many of them were there in the last step
	arrived chan struct{}
	told    chan struct{} // a task has said its number
	frozen  time.Time     // until when nobody goes on
	held    time.Time     // until when somebody is held up
	calm    bool
	over    bool
	steps   int
	timers  int // how many AfterFunc has made
	digest  uint64

	renumbered map[int]int // by the runtime's number of a goroutine, the one that orders it, if a timer has begun it

	// Trace, when set, hears of each goroutine that goes on, and where.
	Trace func(line string)
	// Observer, when set, is called by [Observe].
	Observer func(receiver any)
	// Bracketer, when set, is called by [Bracket].
	Bracketer func(receiver any) (end func())
}

// task is a goroutine that has stopped.
type task struct {
	ready func() bool // when it may go on; nil for at once
	seen  bool
	until time.Time // not before
	wake  chan bool // true to go on, false to say its number
	id    int       // that number, as the runtime counts
	timer int       // the number of the timer that began it; 0 for none
	where string    // for Trace
}

// now is the schedule that is played. There is one at a time.
var now *Schedule

// New makes the schedule of a seed.
func New(seed uint64, odds Odds) *Schedule {
	return &Schedule{
		rand: rand.New(rand.NewPCG(seed, 2)), odds: odds, arrived: make(chan struct{}, 1), told: make(chan struct{}),
		renumbered: make(map[int]int),
	}
}

// Play runs body, and all that it starts, until it returns; false when it has not after
// limit. Then its goroutines are where they are.
func (s *Schedule) Play(limit time.Duration, body func()) (returned bool) {
	now = s
	defer func() { now = nil }()
	done := make(chan struct{})
	go func() {
		defer close(done)
		Stop()
		body()
	}()
	for end := time.Now().Add(limit); ; {
		synctest.Wait()
		select {
		case <-done:
			return true
		default:
		}
		t, wait := s.next()
		switch left := time.Until(end); {
		case left <= 0, s.over:
			return false
		case t != nil:
			t.wake <- true
		default:
			timer := time.NewTimer(min(wait, left))
			select {
			case <-s.arrived:
			case <-timer.C:
			}
			timer.Stop()
		}
	}
}

// next picks who goes on, or says for how long nobody does unless somebody else comes.
func (s *Schedule) next() (*task, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := time.Now()
	if at.Before(s.frozen) {
		return nil, s.frozen.Sub(at)
	}
	s.line()
	wait := time.Hour
	var able []int
	for i, t := range s.parked {
		if !t.seen {
			t.seen = true
			t.until = at.Add(s.stall(s.odds.Stall))
		}
		switch {
		case at.Before(t.until):
			wait = min(wait, t.until.Sub(at))
		case t.ready == nil || t.ready():
			able = append(able, i)
		}
	}
	if len(able) == 0 {
		return nil, wait
	}
	if d := s.stall(s.odds.Freeze); d > 0 {
		s.frozen = at.Add(d)
		return nil, d
	}
	i := able[s.rand.IntN(len(able))]
	t := s.parked[i]
	s.parked = append(s.parked[:i], s.parked[i+1:]...)
	s.known--
	if s.Trace != nil {
		s.Trace(fmt.Sprintf("%d %s %d of %d goes on at %s", s.steps, at.Format("05.000000000"), i, len(s.parked)+1, t.where))
	}
	s.note(uint64(i), uint64(len(s.parked)), uint64(at.UnixNano())) // #nosec G115 -- for a hash
	return t, 0
}

// line brings those that came since the last step into the order in which they were begun:
// who of them came first may be the machine's doing.
func (s *Schedule) line() {
	fresh := s.parked[s.known:]
	s.known = len(s.parked)
	if len(fresh) < 2 {
		return
	}
	for _, t := range fresh {
		t.wake <- false
		<-s.told
		t.id = cmp.Or(s.renumbered[t.id], t.id)
	}
	slices.SortFunc(fresh, func(a, b *task) int { return cmp.Or(cmp.Compare(a.timer, b.timer), cmp.Compare(a.id, b.id)) })
	s.renumberTimers(fresh)
}

// renumberTimers deals the numbers of the goroutines that timers have just begun out again, in the order of tasks. The
// runtime has dealt them at random, and a later stop of these goroutines shows no timer.
func (s *Schedule) renumberTimers(tasks []*task) {
	var ids []int
	for _, t := range tasks {
		if t.timer != 0 {
			ids = append(ids, t.id)
		}
	}

	for i, id := range slices.Sorted(slices.Values(ids)) {
		s.renumbered[ids[i]] = id
	}
}

// stall draws how long a stop takes, once in so many times.
func (s *Schedule) stall(oneIn int) time.Duration {
	if s.calm || oneIn == 0 || s.rand.IntN(oneIn) > 0 {
		return 0
	}
	// As many short ones as long ones: what they meet lasts for microseconds or seconds.
	d := time.Duration(s.rand.Int64N(int64(s.odds.Longest >> s.rand.IntN(12))))
	if end := time.Now().Add(d); end.After(s.held) {
		s.held = end
	}
	return d
}

// fnvPrime is the multiplier of the digest. Package fnv would allocate at every step.
const fnvPrime = 1099511628211

// note adds to the digest.
func (s *Schedule) note(what ...uint64) {
	s.steps++
	for _, word := range what {
		s.digest = (bits.RotateLeft64(s.digest, 31) ^ word) * fnvPrime
	}
}

// Digest is the same for two runs that went the same way.
func (s *Schedule) Digest() uint64 { return s.digest }

// Stall holds up the calling goroutine for d, like a stall that the schedule has drawn.
func (s *Schedule) Stall(d time.Duration) {
	end := time.Now().Add(d)
	if end.After(s.held) {
		s.held = end
	}
	parkTask(&task{seen: true, until: end})
}

// Steps is how often somebody was let on.
func (s *Schedule) Steps() int { return s.steps }

// HeldUp is when the last stall ends so far.
func (s *Schedule) HeldUp() time.Time { return s.held }

// Calm ends the stalls, those too that are under way.
func (s *Schedule) Calm() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calm, s.frozen, s.held = true, time.Time{}, time.Now()
	for _, t := range s.parked {
		t.seen, t.until = true, time.Time{}
	}
}

// Abandon ends Play, with all goroutines where they are.
func (s *Schedule) Abandon() { s.over = true }

// Stop is a place where the schedule may let others go on.
func Stop() { park(nil) }

// Bracket shows the Bracketer the receiver of a method that begins. The method calls end when it returns.
func Bracket(receiver any) (end func()) {
	if now == nil || now.Bracketer == nil {
		return func() {}
	}
	return now.Bracketer(receiver)
}

// Observe shows the Observer the receiver of a method that is about to return. Package instrument chooses the methods.
func Observe(receiver any) {
	if now != nil && now.Observer != nil {
		now.Observer(receiver)
	}
}

// park stops until the schedule lets this goroutine on, which it does when ready says so.
func park(ready func() bool) { parkTask(&task{ready: ready}) }

func parkTask(t *task) {
	s := now
	if s == nil {
		return
	}
	t.wake = make(chan bool)
	if s.Trace != nil {
		t.where = caller()
	}
	s.mu.Lock()
	s.parked = append(s.parked, t)
	s.mu.Unlock()
	select {
	case s.arrived <- struct{}{}:
	default:
	}
	for !<-t.wake {
		t.id = number()
		s.told <- struct{}{}
	}
}

// number is that of this goroutine. To ask for it takes long.
func number() (id int) {
	var text [32]byte
	_, _ = fmt.Sscanf(string(text[:runtime.Stack(text[:], false)]), "goroutine %d", &id) // 0 is as good
	return id
}

// caller is the line that stopped, outside this package.
func caller() string {
	var pcs [16]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(3, pcs[:])])
	for {
		f, more := frames.Next()
		if !more || !strings.Contains(f.Function, "/interleave.") {
			return fmt.Sprintf("%s:%d", filepath.Base(f.File), f.Line)
		}
	}
}
