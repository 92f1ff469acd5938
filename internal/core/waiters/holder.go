package waiters

import (
	"github.com/redlock-go/redlock/internal/core/node"
)

// Holder is what the lines know of a lease. It is a part of the lease, so it costs no allocation.
type Holder[L any] struct {
	Lease  L
	Token  *node.Token
	broken bool // Break was called for it here: not to be handed over
	owes   bool // after it the name is left to who was woken before it
}

// Won makes h the one who holds a name here.
func (ls *Lines[L, W]) Won(h *Holder[L], bucket string) {
	name := h.Token.Name
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.held[name] = h
	if li := ls.byName[name]; li != nil {
		h.owes, li.late = li.late, false
		ls.subs.sendUnregister(name, bucket, li.front.Won())
	}
}

// Ended tells the first of a name's line that h, a lease of this process, ended.
// With back it leaves the name to other processes for a moment.
func (ls *Lines[L, W]) Ended(h *Holder[L], back bool) {
	if h.Token.Several != nil {
		for _, name := range h.Token.Several.Names {
			ls.with(name, func(li *line[L, W]) {
				if len(li.queue) > 0 {
					li.front.Freed(back || li.front.Back)
					li.queue[0].poke()
				}
			})
		}
	}
	name := h.Token.Name
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.held[name] == h {
		delete(ls.held, name)
	}
	li := ls.byName[name]
	if li == nil || len(li.queue) == 0 {
		if h.owes {
			ls.makeWay(name)
		}
		return
	}
	li.front.Freed(back || h.owes || li.front.Back)
	li.queue[0].poke()
}

// Woke tells that a release woke another process, which is to have the name next. The
// node that says so may be the last to answer, when we are trying again already, or
// have the name: then it is left to others after that.
func (ls *Lines[L, W]) Woke(name string) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li, h := ls.byName[name], ls.held[name]
	waits := li != nil && len(li.queue) > 0
	switch {
	case waits && h != nil:
		li.front.Back = true // taken up when the release is over
	case waits:
		li.late = true
	case h != nil:
		h.owes = true
	default:
		ls.makeWay(name)
	}
}

// makeWay has this process leave a name to others for a moment. The mutex is held.
func (ls *Lines[L, W]) makeWay(name string) {
	now := ls.now()
	if len(ls.back) >= maxBacks {
		for k, until := range ls.back {
			if until <= now {
				delete(ls.back, k)
			}
		}
		if len(ls.back) >= maxBacks {
			return
		}
	}
	ls.back[name] = now + StandBack + 2*ls.set.RoundTrip()
}

// maxBacks bounds the names that a process leaves to others.
const maxBacks = 256

// HeirOf picks who gets the lease that h gives up: the first in line, if it
// waits and asked for nothing else. From here on that waiter owns it.
func (ls *Lines[L, W]) HeirOf(h *Holder[L], fits func(W) bool) *Waiter[L, W] {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	li := ls.byName[h.Token.Name]
	if li == nil || len(li.queue) == 0 || ls.held[h.Token.Name] != h {
		return nil
	}
	w := li.queue[0]
	if h.broken || !w.waiting || w.heir != nil || !fits(w.Wants) {
		return nil
	}
	w.heir = h
	return w
}

// Broken keeps a lease that Break names from being handed over: its next renewal
// finds that it is lost.
func (ls *Lines[L, W]) Broken(name, token string) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if h := ls.held[name]; h != nil && h.Token.ID == token {
		h.broken = true
	}
}
