package hedge

import (
	"context"
	"sync"
)

// This file serves the lookups of a master, which ask many servers and stop at a majority. They must tell a server that
// is late, and may still answer, from one that has failed.

// Poll asks several servers at once. Only one goroutine may use it.
type Poll[T any] struct {
	ctx     context.Context
	group   *sync.WaitGroup
	ask     func(ctx context.Context, addr string) (T, error)
	limit   int
	answers chan Answer[T]
	asked   map[string]bool
	pending map[string]bool // the servers that have not answered
	onTime  map[string]bool // those of them that are not late
}

// Answer is what one server of a Poll has said. A late server first has an Answer with a timeout, which a later Answer
// replaces.
type Answer[T any] struct {
	Addr  string
	Value T
	Err   error
	late  bool
}

// NewPoll returns a Poll that calls ask for at most limit servers, in goroutines of group. The context of ask always
// has overtime. The caller must end ctx.
func NewPoll[T any](ctx context.Context, group *sync.WaitGroup, limit int, ask func(ctx context.Context, addr string) (T, error)) *Poll[T] {
	return &Poll[T]{
		ctx: ctx, group: group, ask: ask, limit: limit, answers: make(chan Answer[T]),
		asked: make(map[string]bool), pending: make(map[string]bool), onTime: make(map[string]bool),
	}
}

// Ask begins to ask those of addrs that were not asked yet. It ignores those beyond the Poll's limit.
func (p *Poll[T]) Ask(addrs []string) {
	for _, addr := range addrs {
		if p.asked[addr] || len(p.asked) == p.limit {
			continue
		}

		p.asked[addr] = true
		p.pending[addr] = true
		p.onTime[addr] = true
		p.group.Go(func() {
			value, err := p.ask(WithOvertime(p.ctx, func(err error) { p.send(Answer[T]{Addr: addr, Err: err, late: true}) }), addr)
			p.send(Answer[T]{Addr: addr, Value: value, Err: err})
		})
	}
}

func (p *Poll[T]) send(a Answer[T]) {
	select {
	case p.answers <- a:
	case <-p.ctx.Done():
	}
}

// Next waits for an answer, even if none is missing. It returns false if until, which may be nil, fires or the context
// of the Poll ends first.
func (p *Poll[T]) Next(until <-chan struct{}) (Answer[T], bool) {
	for {
		select {
		case a := <-p.answers:
			// A server counts as late only once, and not after its final answer.
			if a.late && !p.onTime[a.Addr] {
				continue
			}

			delete(p.onTime, a.Addr)
			if !a.late {
				delete(p.pending, a.Addr)
			}
			return a, true
		case <-until:
		case <-p.ctx.Done():
		}
		return Answer[T]{}, false
	}
}

// IsOnTime reports whether at least one server has neither answered nor become late. Others may be late already.
func (p *Poll[T]) IsOnTime() bool { return len(p.onTime) > 0 }

// IsOver reports whether no answer is missing.
func (p *Poll[T]) IsOver() bool { return len(p.pending) == 0 }
