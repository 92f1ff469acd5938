package memnode

import (
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file models the scripts that manage a lock's queue.

// pause is the member of a queue's EndsKey whose score is the end of the queue's pause. A second member, with a colon
// and a token appended, records which holder began the pause.
const pause = "yield"

// first models first in queue.lua. It removes expired entries, and returns the first live entry and its expiry, or "".
func (n *Node) first(c *backend.Call) (who string, till int64, err error) {
	for {
		ends, err := n.zrange(c.EndsKey)
		if err != nil {
			return "", 0, err
		}
		if len(ends) == 0 || ends[0].score >= n.millis() {
			break
		}
		if err := n.drop(c, ends[0].name); err != nil {
			return "", 0, err
		}
	}
	for {
		queue, err := n.zrange(c.QueueKey)
		if len(queue) == 0 {
			return "", 0, err
		}
		if till, ok := n.score(c.EndsKey, queue[0].name); ok {
			return queue[0].name, till, nil
		}
		if err := n.zrem(c.QueueKey, queue[0].name); err != nil {
			return "", 0, err
		}
	}
}

// drop removes a member from both sorted sets of a queue.
func (n *Node) drop(c *backend.Call, who string) error {
	if err := n.zrem(c.QueueKey, who); err != nil {
		return err
	}
	return n.zrem(c.EndsKey, who)
}

// hasQueue reports whether either of a queue's two sorted sets exists.
func (n *Node) hasQueue(c *backend.Call) bool {
	return n.pttl(c.QueueKey) != -2 || n.pttl(c.EndsKey) != -2
}

func isReserved(value string) bool { return strings.HasPrefix(value, backend.Reserved) }

// isReaderEntry reports whether an entry belongs to a reader.
func isReaderEntry(who string) bool {
	_, line, _ := strings.Cut(who, ".")
	return len(line) > 1 && strings.TrimLeft(line, "0123456789") == string(backend.RoleReader)
}

// front models front in queue.lua. It visits the readers at the front of the queue until visit returns true. It returns
// false if it meets another kind of entry first.
func (n *Node) front(c *backend.Call, visit func(who string) bool) bool {
	queue, _ := n.zrange(c.QueueKey)
	for _, w := range queue {
		if isReaderEntry(w.name) {
			if visit(w.name) {
				return true
			}
		} else if _, lives := n.score(c.EndsKey, w.name); lives {
			return false
		}
	}
	return true
}

// isAmongFront reports whether only readers are ahead of the caller's entry, or in the whole queue if it has no entry.
func (n *Node) isAmongFront(c *backend.Call) bool {
	//mutant:ReadersPass return true
	return n.front(c, func(who string) bool { return who == c.Who })
}

func channelOf(who string) string {
	channel, _, _ := strings.Cut(who, ".")
	return channel
}

// wakeEntry publishes a wake-up for an entry.
func (n *Node) wakeEntry(who string) { n.publish(channelOf(who), backend.WakeUp+who) }

// rouse models rouse.lua. It wakes the first entry, and if that is a reader, all readers that have the turn.
func (n *Node) rouse(c *backend.Call, head string) {
	if !isReaderEntry(head) {
		n.wakeEntry(head)
		return
	}
	n.front(c, func(who string) bool {
		n.wakeEntry(who)
		return false
	})
}

// tell models tell in next.lua, which passes a released lock on to the next waiter. It reports whether it woke an older
// client's waiter.
func (n *Node) tell(c *backend.Call) bool { return n.reserve(c) && n.wake(c) }

// reserve models reserve in next.lua: it reserves the lock for the first entry, and wakes that entry. It reports whether
// the lock is left open to callers outside the queue, as it is if a command is refused.
func (n *Node) reserve(c *backend.Call) (open bool) {
	if c.QueueKey == "" || !n.hasQueue(c) {
		return true
	}
	who, till, err := n.first(c)
	_, paused := n.score(c.EndsKey, pause)
	if _, own := n.score(c.EndsKey, pause+":"+c.Token); err == nil && paused && !own {
		paused, err = false, n.zrem(c.EndsKey, pause)
	}
	if err != nil || who == "" {
		return true
	}
	open = paused || c.Shared && isReaderEntry(who)
	if holder, held, err := n.getString(c.Key); !open && err == nil && (!held || isReserved(holder)) {
		if n.set(c.Key, backend.Reserved+who, max(till-n.millis(), 1)) != nil {
			return true
		}
	}
	n.rouse(c, who)
	return open
}

// pass models pass.lua.
func (n *Node) pass(c *backend.Call, wasFirst bool) error {
	//mutant:NoPassOn return nil
	head, till, err := n.first(c)
	if err != nil {
		return err
	}
	seen, exists := n.keyState(c.Key, "")
	kept := seen.Token == backend.Reserved+c.Who
	switch {
	case kept && head == "":
		if err = n.del(c.Key); err == nil && c.WakeKey != "" {
			n.wake(c)
		}
	case kept:
		err = n.set(c.Key, backend.Reserved+head, max(min(n.pttl(c.Key), till-n.millis()), 1))
	}
	open := !exists || isReserved(seen.Token) || seen.Type == shared && isReaderEntry(head)
	if err != nil || head == "" || !wasFirst && !kept || !open {
		return err
	}
	if wasFirst && isReaderEntry(c.Who) {
		n.wakeEntry(head)
	} else {
		n.rouse(c, head)
	}
	return nil
}

// leave models leave.lua.
func (n *Node) leave(c *backend.Call) error {
	head, _, err := n.first(c)
	if err == nil {
		err = n.drop(c, c.Who)
	}
	if err == nil {
		err = n.zrem(c.EndsKey, c.LastEntryInfo)
	}
	if err != nil {
		return err
	}
	return n.pass(c, head != "" && head == c.Who)
}

// yield models yield.lua.
func (n *Node) yield(c *backend.Call) error {
	head, _, err := n.first(c)
	if err != nil {
		return err
	}
	if c.Channel != "" && head != "" && channelOf(head) != c.Channel {
		number, _ := n.score(c.QueueKey, head)
		if counter, _, err := n.counter(c.CounterKey); c.CounterKey == "" || err != nil || number <= counter {
			return err
		}
	}
	ms := c.TTL.Milliseconds()
	if err := n.zadd(c.EndsKey, pause, n.millis()+ms); err != nil {
		return err
	}
	return n.zaddFor(c.EndsKey, pause+":"+c.Token, n.millis()+ms, ms)
}

// notify models notify.lua.
func (n *Node) notify(c *backend.Call) error {
	if _, exists := n.get(c.QueueKey); !exists || c.Count <= 0 {
		return nil
	}
	if _, _, err := n.first(c); err != nil {
		return err
	}
	queue, _ := n.zrange(c.QueueKey)
	for _, w := range queue[:min(len(queue), c.Count)] {
		n.wakeEntry(w.name)
	}
	return nil
}

// isQueued models turn.lua.
func (n *Node) isQueued(c *backend.Call) (bool, error) {
	if _, claimed := n.get(c.ClaimKey); claimed && c.Shared {
		return false, nil
	}
	var needed []backend.Names // the locks at which the caller needs the turn
	for _, k := range c.Names() {
		what, err := n.kind(k.Key)
		holder, held, _ := n.getString(k.Key)
		_, among := n.score(k.Key, reader+c.Token)
		switch {
		case err != nil:
			return false, err
		case isReserved(holder) || what == "none" || c.Shared && what == shared && !among:
			needed = append(needed, k)
		case !held || holder != c.Token:
			return false, nil
		}
	}
	one := backend.Call{Shared: c.Shared, Queue: c.Queue}
	for _, k := range needed {
		one.Key, one.QueueKey, one.EndsKey = k.Key, k.QueueKey, k.EndsKey
		if turn, err := n.hasTurn(&one); err != nil || !turn {
			return true, err
		}
	}
	for _, k := range slices.DeleteFunc(needed, func(k backend.Names) bool { return !isReserved(n.data[k.Key].value) }) {
		if err := n.del(k.Key); err != nil {
			return false, err
		}
	}
	return false, nil
}

// hasTurn models has_turn in turn.lua.
func (n *Node) hasTurn(c *backend.Call) (bool, error) {
	head, _, err := n.first(c)
	_, taken := n.get(c.Key)
	_, paused := n.score(c.EndsKey, pause)
	number, exists := n.score(c.QueueKey, c.Who)
	if err != nil || paused && !taken || exists && number < c.Number {
		return false, err
	}
	return head == "" || head == c.Who || c.Shared && n.isAmongFront(c), nil
}

// inspectQueue models the part of inspect.lua that reads the queue.
func (n *Node) inspectQueue(c *backend.Call, r *backend.Reply) {
	queue, _ := n.zrange(c.QueueKey) // a key of another type has none
	ends, _ := n.zrange(c.EndsKey)
	infoOf := make(map[string]string)
	for _, w := range ends {
		if who, _, isInfo := strings.Cut(w.name, "\n"); isInfo && w.score >= n.millis() {
			infoOf[who] = w.name
		}
	}
	r.Queue, r.Unlisted = n.liveEntries(c, n.millis()), max(len(queue)-1000, 0)
	for _, entry := range r.Queue {
		if info, ok := infoOf[entry.Who]; ok {
			r.EntryInfos = append(r.EntryInfos, info)
		}
	}
}

func (n *Node) liveEntries(c *backend.Call, until int64) (all []backend.Waiter) {
	queue, _ := n.zrange(c.QueueKey) // a key of another type has none
	for _, w := range queue[:min(len(queue), 1000)] {
		if till, ok := n.score(c.EndsKey, w.name); ok && till >= until {
			all = append(all, backend.Waiter{Who: w.name, Number: w.score})
		}
	}
	return all
}

// Queued returns the entries of a queue that have at least left to live, in queue order.
func (n *Node) Queued(queueKey, endsKey string, left time.Duration) []backend.Waiter {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	return n.liveEntries(&backend.Call{Queue: backend.Queue{QueueKey: queueKey, EndsKey: endsKey}}, n.millis()+left.Milliseconds())
}
