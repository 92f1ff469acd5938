package waiters

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
)

// FairCallers are the callers of one Locker that stand in queues on the nodes: whom a
// wake-up there is for. Its mutex is never held while another one is taken.
type FairCallers struct {
	subs    *Subscriptions
	mu      sync.Mutex
	last    uint64
	byEntry map[string]*fairCaller // an entry is what stands in the queue
}

// fairCaller is a caller that stands in a queue.
type fairCaller struct {
	sig   chan struct{}
	node  int  // where it listens, -1 for nowhere
	woken int  // the node that woke it, -1 for none; taken by its owner
	deaf  bool // it listens nowhere any more
}

// Enter makes an entry's name, and lets it be woken.
func (fc *FairCallers) Enter(label string) (who string) {
	fc.mu.Lock()
	defer fc.mu.Unlock()
	fc.last++
	if who = fc.subs.channel + "." + strconv.FormatUint(fc.last, 10); label != "" {
		who += " " + label
	}
	if fc.byEntry == nil {
		fc.byEntry = make(map[string]*fairCaller)
	}
	fc.byEntry[who] = &fairCaller{sig: make(chan struct{}, 1), node: -1, woken: -1}
	return who
}

// Exit forgets an entry.
func (fc *FairCallers) Exit(who string) {
	fc.mu.Lock()
	defer fc.mu.Unlock()
	delete(fc.byEntry, who)
}

// poke wakes a caller that waits. The mutex is held.
func (s *fairCaller) poke() { Nudge(s.sig) }

// Heard is a wake-up from a node. Who has left has told the nodes so, and they tell
// the next.
func (fc *FairCallers) Heard(who string, node int) {
	fc.mu.Lock()
	defer fc.mu.Unlock()
	if s := fc.byEntry[who]; s != nil {
		s.woken = node
		s.poke()
	}
}

// Deafened tells all who listen to a node that it will not wake them.
func (fc *FairCallers) Deafened(node int) {
	fc.mu.Lock()
	defer fc.mu.Unlock()
	for _, s := range fc.byEntry {
		if s.node == node {
			s.node, s.deaf = -1, true
			s.poke()
		}
	}
}

// Listening says whether anybody relies on a node.
func (fc *FairCallers) Listening(node int) bool {
	fc.mu.Lock()
	defer fc.mu.Unlock()
	for _, s := range fc.byEntry {
		if s.node == node {
			return true
		}
	}
	return false
}

// Listens is where a caller listens, and its channel.
func (fc *FairCallers) Listens(who string) (node int, sig <-chan struct{}) {
	fc.mu.Lock()
	defer fc.mu.Unlock()
	s := fc.byEntry[who]
	return s.node, s.sig
}

// settle says where a caller listens from now on.
func (fc *FairCallers) settle(who string, node int) {
	fc.mu.Lock()
	defer fc.mu.Unlock()
	fc.byEntry[who].node = node
}

// News is what happened to a caller since it last asked.
func (fc *FairCallers) News(who string) (woken int, deaf bool) {
	fc.mu.Lock()
	defer fc.mu.Unlock()
	s := fc.byEntry[who]
	woken, deaf = s.woken, s.deaf
	s.woken, s.deaf = -1, false
	return woken, deaf
}

// Listen makes sure that a release wakes us, and says whether that is new. A
// connection for it is made once the entry stands: it takes time.
func (fc *FairCallers) Listen(ctx context.Context, q *Queued, name, bucket string) (fresh bool) {
	if node, _ := fc.Listens(q.Who); node >= 0 {
		return false
	}
	node := fc.subs.Designated(name, bucket)
	if node < 0 {
		return false
	}
	if !q.In && !fc.subs.Hears(node) {
		return false
	}
	fc.settle(q.Who, node) // before it is opened: it may be lost at once
	if !fc.subs.Open(ctx, node) {
		fc.settle(q.Who, -1)
		return false
	}
	return true
}

// Entries are those of all callers.
func (fc *FairCallers) Entries() []string {
	fc.mu.Lock()
	defer fc.mu.Unlock()
	return slices.Sorted(maps.Keys(fc.byEntry))
}
