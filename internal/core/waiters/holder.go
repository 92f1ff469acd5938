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

// This file tracks the leases that this process holds, and decides who gets the lock when one is released.

// Holder is what Lines knows about a lease of this process. It is embedded in the lease, so it costs no allocation.
type Holder[L any] struct {
	// The lease sets these before AddHolder, and they never change.
	Lease L
	Token *node.Token

	// The turn of hand-overs. AddHolder sets both fields. NextWaiter changes served, and EndRivalSearch changes turnAt.
	served Want          // identifies the line whose caller holds the lease; zero if the caller was in no line
	turnAt time.Duration // when the nodes granted the lock, or last showed that no other line waits for it

	inUse bool // a caller has the lease; false while it is being handed over or released

	// broken is set once a poll has found the lease gone, or Break is deleting it. The lease is then not handed over, and
	// no line waits for it.
	broken bool
}

// AddHolder records that this process has acquired the lease h. w is the caller that acquired it, or nil if that caller
// is in no line. It is not called for a lock of package redsync, which another process may unlock.
func (ls *Lines[L, W]) AddHolder(h *Holder[L], w *Waiter[L, W]) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	// If this process has asked for the lock, that request is now met, and its next caller must not jump the queue.
	t := h.Token
	delete(ls.memos, memo{t.Name, asked})
	if t.Shared {
		return
	}

	// Only the exclusive lease of a single lock can be handed over, so the lines wait locally for no other.
	if t.Several == nil {
		ls.held[t.Name] = h
		h.turnAt = ls.now()
		h.inUse = true
	} else {
		for _, name := range t.Several.Names {
			delete(ls.memos, memo{name, asked})
		}
	}

	if w != nil {
		h.served = w.Data.line.Want
	}
}

// BeforeRelease sends the calls that must reach the nodes before the release of h: polls that update the entries of
// this process, and a Yield if the lock is to be left to a caller outside the queue. wanted reports that somebody has
// asked the holder to release the lock.
func (ls *Lines[L, W]) BeforeRelease(h *Holder[L], wanted bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()

	h.inUse = false
	// The release reserves the lock for the first entry, so the entries of this process need their new numbers first.
	for li := ls.byName[h.Token.Name]; li != nil && !ls.closed; li = li.next {
		if li.Callers[0].asking && li.hasEntry() {
			wanted = false // an asking caller of this process is already ahead in the queue, like any other
		}
		if li.Kind == Exclusive {
			s := ls.situation(li, ls.now())
			p := li.beforeRelease(s, li.Want == h.served)
			if p != nil {
				ls.sendPoll(li, p)
			}
		}
	}

	// The caller that has asked may not be in the queue. Without a yield, the lock would go to a queued waiter or back
	// to this process.
	if !wanted { //mutant:NoYield true
		return
	}

	for _, key := range h.Token.LockKeys() {
		c := QueueCall(backend.Yield, key, "")
		c.Token = h.Token.ID
		c.TTL = ls.yieldTime()
		// A node skips the pause if its first entry is a fair or asking one of another process, which then gets the lock
		// at once.
		c.Channel = ls.subs.channel
		c.CounterKey = backend.QueueCounterPrefix + key

		ls.broadcast(c)
		ls.addMemo(memo{key[len(ls.set.Prefix):], yielded}, c.TTL)
	}
}

// yieldTime returns how long a released lock is left to a caller that is not in the queue. That caller may need two round
// trips to join, and each may take as long as the node timeout.
func (ls *Lines[L, W]) yieldTime() time.Duration {
	return clock.CeilMillis(2*ls.set.Timeout + 2*ls.set.RoundTrip())
}

// AfterRelease wakes the waiters that the release script of h does not wake: those of a lock that is kept for its min
// hold, and those of a semaphore.
func (ls *Lines[L, W]) AfterRelease(h *Holder[L], bucket string) {
	kept := h.Token.KeepUntil != 0 && h.Token.KeepUntil > clock.Quick(ls.set.Clock).Mono // KeepUntil ends the min hold
	h.forEachKey(func(key string) {
		if kept {
			ls.notify(key, bucket, 1) // the first waiter has to poll, to learn when the min hold ends
		}
		ls.notifySemaphore(key, bucket)
	})
}

// AfterReleaseReplies wakes a semaphore's waiters again if the first wake-up may have overtaken the release of h. On a
// Cluster, their queue and the permit can be in different buckets, and each bucket has its own pipeline.
func (ls *Lines[L, W]) AfterReleaseReplies(h *Holder[L], bucket string) {
	h.forEachKey(func(key string) {
		queue := semaphoreQueueOf(key)
		separatesThem := func(v *node.Voter) bool { return v.ForKey(key) != v.ForKey(queue) }
		if queue != "" && bucket == "" && slices.ContainsFunc(ls.set.Voters, separatesThem) {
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

// semaphoreQueueOf returns the key of the semaphore's queue if key is that of a permit, and "" otherwise. A permit is an
// ordinary lock, so only its name identifies it.
func semaphoreQueueOf(key string) string {
	if at := strings.LastIndexByte(key, '#'); at >= 0 { //mutant:NoNotify false
		if permit, err := strconv.ParseUint(key[at+1:], 10, 64); err == nil && permit < MaxLocks {
			return key[:at] + PermitsQueue
		}
	}
	return ""
}

// RemoveHolder unregisters h, whose lease has ended, and resumes the lines that waited for it.
func (ls *Lines[L, W]) RemoveHolder(h *Holder[L]) {
	name := h.Token.Name
	ls.mu.Lock()
	defer ls.mu.Unlock()

	// h is not in held if it is a reader or a multi-lock, or if a later lease has replaced it.
	if ls.held[name] != h {
		return
	}

	delete(ls.held, name)
	ls.resumeLines(name)
}

// holderOf returns the holder in this process that li waits for, or nil. ls.mu must be held.
func (ls *Lines[L, W]) holderOf(li *line[L, W]) *Holder[L] {
	if h := ls.held[li.name]; h != nil && !h.broken && li.Kind == Exclusive {
		return h
	}
	return nil
}

// resumeLines resumes the lines that waited for a holder of the named lock in this process. ls.mu must be held.
func (ls *Lines[L, W]) resumeLines(name string) {
	for li := ls.byName[name]; li != nil; li = li.next {
		if now := ls.now(); li.Kind == Exclusive {
			li.handleLeaseEnd(ls.situation(li, now))
			ls.advance(li, now)
		}
	}
}

// RecordReleaseRequest records that this process has asked the holder of a lock to release it. The process's first
// waiting caller, or the next one to arrive within d, goes ahead of the plain waiters.
func (ls *Lines[L, W]) RecordReleaseRequest(name string, d time.Duration) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.addMemo(memo{name, asked}, d)

	// A multi-lock is listed under its joined names, so a lookup by name would miss it.
	for _, li := range ls.byName {
		for ; li != nil; li = li.next {
			if li.waitsFor(name) {
				li.promote()
				ls.advance(li, ls.now())
			}
		}
	}
}

// waitsFor reports whether li waits for the named lock, alone or as part of a multi-lock.
func (li *line[L, W]) waitsFor(name string) bool {
	if li.name == name {
		return true
	}
	return li.Kind == Multi && slices.Contains(li.names, name)
}

// hasAsked reports whether this process has recently asked for a lock that li waits for. ls.mu must be held.
func (ls *Lines[L, W]) hasAsked(li *line[L, W], now time.Duration) bool {
	isAsked := func(name string) bool { return ls.hasMemo(memo{name, asked}, now) }
	if isAsked(li.name) {
		return true
	}
	return li.Kind == Multi && slices.ContainsFunc(li.names, isAsked)
}

// HasYielded reports whether this process has just left the lock to other processes. A multi-lock asks before its first
// attempt, which is made outside any line, so as not to take the lock back.
func (ls *Lines[L, W]) HasYielded(name string) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.hasMemo(memo{name, yielded}, ls.now())
}

// memo is a recent event about a lock, which Lines remembers for a while even if no line waits for that lock.
type memo struct {
	name string
	kind memoKind
}

type memoKind uint8

const (
	yielded memoKind = iota // this process left the lock to others, so even a first attempt respects the queue
	asked                   // this process asked the holder to release the lock
)

// maxMemos limits the number of memos. Dropping one costs a waiter one turn.
const maxMemos = 1024

// addMemo keeps m for the duration d, unless maxMemos are still in force. ls.mu must be held.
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
