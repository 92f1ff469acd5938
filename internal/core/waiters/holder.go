package waiters

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file is what the holders of a process mean for its lines, and to whom they leave the lock.

// Holder is what the lines know of a lease. It is a part of the lease, so it costs no allocation.
type Holder[L any] struct {
	Lease L
	Token *node.Token

	served Want // the line whose caller has it; zero for none
	broken bool // it is known to be gone from the nodes, so it is not handed over, and nobody here waits for it
	yields bool // an older client's waiter is next
}

// AddHolder makes h a holder in this process. w is the caller that won it, and nil if that stands in no line.
func (ls *Lines[L, W]) AddHolder(h *Holder[L], w *Waiter[L, W]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	t := h.Token
	if delete(ls.memos, memo{t.Name, asked}); t.Shared {
		return
	}
	if t.Several == nil {
		ls.held[t.Name] = h
	} else {
		for _, name := range t.Several.Names {
			delete(ls.memos, memo{name, asked})
		}
	}
	if w != nil {
		h.served = w.Data.line.Want
	}
	if w != nil && w.Data.line.HasPolled() {
		h.yields = w.Data.line.HasLegacyWaiter()
	} else if len(ls.memos) > 0 {
		h.yields = ls.hasMemo(memo{t.Name, wokeLegacy}, ls.now()) // it was faster than the waiter that it woke
	}
}

// BeforeRelease sends what has to reach the nodes before the release of h. wanted says that its holder was asked for it.
func (ls *Lines[L, W]) BeforeRelease(h *Holder[L], bucket string, wanted bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for li := ls.byName[h.Token.Name]; li != nil && !ls.closed; li = li.next {
		if li.Callers[0].asking && li.HasEntry() {
			wanted = false // the queue lets an asker of this process go first, as it does any other
		}
		if li.Kind == Exclusive {
			s := ls.situation(li, ls.now())
			if p := li.BeforeRelease(s, li.Want == h.served); p != nil {
				ls.sendPoll(li, p)
			}
		}
	}
	if !wanted && !h.yields {
		return
	}
	for _, key := range h.Token.LockKeys() {
		c := QueueCall(backend.Yield, key, bucket)
		if c.Token, c.TTL = h.Token.ID, ls.yieldTime(); wanted {
			// A process that has asked and is first gets the lock at once. Else it may need two round trips to join the queue.
			c.Channel, c.CounterKey, c.TTL = ls.subs.channel, backend.QueueCounterPrefix+key, c.TTL+clock.CeilMillis(ls.set.Timeout)
		}
		ls.broadcast(c)
		ls.addMemo(memo{key[len(ls.set.Prefix):], yielded}, c.TTL)
	}
}

// yieldTime returns how long a lock is left to a caller that is not in the queue. Its round trip may be anything up to
// the node timeout.
func (ls *Lines[L, W]) yieldTime() time.Duration {
	return clock.CeilMillis(ls.set.Timeout + 2*ls.set.RoundTrip())
}

// AfterRelease wakes the waiters that the release of h does not.
func (ls *Lines[L, W]) AfterRelease(h *Holder[L], bucket string) {
	kept := h.Token.KeepUntil != 0 && h.Token.KeepUntil > clock.Quick(ls.set.Clock).Mono
	h.forEachKey(func(key string) {
		if kept {
			ls.notify(key, bucket, 1) // the first waiter has to read when the min hold ends
		}
		ls.notifySemaphore(key, bucket)
	})
}

// AfterReleaseReplies repeats the wake-up of a semaphore's waiters if it may have passed the release of h: on a Cluster
// their queue and the permit lie in different buckets, each with a pipeline of its own.
func (ls *Lines[L, W]) AfterReleaseReplies(h *Holder[L], bucket string) {
	h.forEachKey(func(key string) {
		queue := semaphoreQueueOf(key)
		if queue != "" && bucket == "" && slices.ContainsFunc(ls.set.Voters, func(v *node.Voter) bool { return v.ForKey(key) != v.ForKey(queue) }) {
			ls.notify(queue, bucket, 1)
		}
	})
}

// forEachKey calls f with the key of each lock of h. It allocates nothing for a single lock.
func (h *Holder[L]) forEachKey(f func(key string)) {
	f(h.Token.Key)
	if h.Token.Several != nil {
		for _, key := range h.Token.LockKeys()[1:] {
			f(key)
		}
	}
}

// NotifyBroken wakes the first waiter of the lock at key after Break. The waiter then polls, so a wake-up for a lock
// that is still held does no harm.
func (ls *Lines[L, W]) NotifyBroken(key, bucket string) {
	ls.notify(key, bucket, 1)
	ls.notifySemaphore(key, bucket)
}

// notifySemaphore wakes the first waiter of a semaphore, if the lock at key is one of its permits.
func (ls *Lines[L, W]) notifySemaphore(key, bucket string) {
	if queue := semaphoreQueueOf(key); queue != "" {
		ls.notify(queue, bucket, 1)
	}
}

// semaphoreQueueOf returns the key under which the waiters for a permit queue, and "" for the key of another lock. A
// permit is an ordinary lock, so only its name tells that it is one.
func semaphoreQueueOf(key string) string {
	if at := strings.LastIndexByte(key, '#'); at >= 0 {
		if permit, err := strconv.ParseUint(key[at+1:], 10, 64); err == nil && permit < MaxLocks {
			return key[:at] + PermitsQueue
		}
	}
	return ""
}

// RecordLegacyWakeUp tells that the release of h has woken an older client's waiter. That one has no reservation, and the node
// may say so only when this process holds the lock again.
func (ls *Lines[L, W]) RecordLegacyWakeUp(h *Holder[L]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if now := ls.held[h.Token.Name]; now != nil && now != h {
		now.yields = true
		return
	}
	ls.addMemo(memo{h.Token.Name, wokeLegacy}, ls.yieldTime())
}

// RemoveHolder tells the lines that h, a lease of this process, has ended.
func (ls *Lines[L, W]) RemoveHolder(h *Holder[L]) {
	name := h.Token.Name
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.held[name] != h {
		return
	}
	delete(ls.held, name)
	ls.resumeLines(name)
}

// holderOf returns the holder in this process for which a line waits, and nil for none. The mutex is held.
func (ls *Lines[L, W]) holderOf(li *line[L, W]) *Holder[L] {
	if h := ls.held[li.name]; h != nil && !h.broken && li.Kind == Exclusive {
		return h
	}
	return nil
}

// resumeLines lets the lines go on that waited for a holder in this process. The mutex is held.
func (ls *Lines[L, W]) resumeLines(name string) {
	for li := ls.byName[name]; li != nil; li = li.next {
		if now := ls.now(); li.Kind == Exclusive {
			li.HandleLeaseEnd(ls.situation(li, now))
			ls.advance(li, now)
		}
	}
}

// RecordReleaseRequest tells that this process has asked the holder of a lock to release it. Its next caller goes before the plain
// waiters, if it comes within d.
func (ls *Lines[L, W]) RecordReleaseRequest(name string, d time.Duration) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.addMemo(memo{name, asked}, d)
	for _, li := range ls.byName {
		for ; li != nil; li = li.next {
			if li.name == name || li.Kind == Multi && slices.Contains(li.names, name) {
				li.Promote()
				ls.advance(li, ls.now())
			}
		}
	}
}

// hasAsked reports whether this process has asked for a lock that the line waits for. The mutex is held.
func (ls *Lines[L, W]) hasAsked(li *line[L, W], now time.Duration) bool {
	isAsked := func(name string) bool { return ls.hasMemo(memo{name, asked}, now) }
	return isAsked(li.name) || li.Kind == Multi && slices.ContainsFunc(li.names, isAsked)
}

// HasYielded reports whether this process has just left the lock to others.
func (ls *Lines[L, W]) HasYielded(name string) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.hasMemo(memo{name, yielded}, ls.now())
}

// NextWaiter picks the caller that gets the lease which h gives up: the first plain one, if it rests and wants just that.
// From here on that caller owns the lease.
func (ls *Lines[L, W]) NextWaiter(h *Holder[L], fits func(W) bool) *Waiter[L, W] {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if h.broken || ls.held[h.Token.Name] != h {
		return nil
	}
	for li := ls.byName[h.Token.Name]; li != nil; li = li.next {
		w := li.Callers[0]
		if li.Kind == Exclusive && !li.Fair && w.Data.blocked && !w.Trying && w.Data.handedLease == nil && fits(w.Data.Options) {
			w.Data.handedLease, h.served = h, li.Want
			return w
		}
	}
	return nil
}

// WakeCaller wakes a caller.
func (ls *Lines[L, W]) WakeCaller(w *Waiter[L, W]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	Notify(w.Data.Signal)
}

// MarkBroken keeps a lease that Break names from being handed over: its next renewal finds that it is lost.
func (ls *Lines[L, W]) MarkBroken(name, token string) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if h := ls.held[name]; h != nil && h.Token.ID == token {
		h.broken = true
		ls.resumeLines(name)
	}
}

// memo is something that a process has done about a lock, and that matters for a while, also without a line.
type memo struct {
	name string
	kind memoKind
}

type memoKind uint8

const (
	yielded    memoKind = iota // it has left the lock to others, so even its first attempt heeds the queue
	wokeLegacy                 // its release has woken an older client's waiter
	asked                      // it has asked the holder for the lock
)

// maxMemos bounds the memos. One that is not kept costs a waiter one turn.
const maxMemos = 1024

// addMemo keeps a memo for d. The mutex is held.
func (ls *Lines[L, W]) addMemo(m memo, d time.Duration) {
	now := ls.now()
	if len(ls.memos) >= maxMemos {
		maps.DeleteFunc(ls.memos, func(_ memo, until time.Duration) bool { return until <= now })
	}
	if len(ls.memos) < maxMemos {
		ls.memos[m] = now + d
	}
}

func (ls *Lines[L, W]) hasMemo(m memo, now time.Duration) bool {
	return len(ls.memos) > 0 && now < ls.memos[m]
}
