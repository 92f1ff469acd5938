package search

import (
	"fmt"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file is the steps of the pipeline's search, and the model of the connections.

// maxBatchCalls is the most calls that a batch of the search may have: a connection breaks at each of their replies.
const maxBatchCalls = 10

// pipelineStep changes a state. It returns false if it cannot happen.
type pipelineStep struct {
	name  string
	apply func(s *pipelineState) bool
}

func (p *pipelineSearch) steps() []pipelineStep {
	steps := []pipelineStep{
		{"A acquires", p.holderStep(holderAcquires, func(a *holderView) bool { return a.mayAcquire })},
		{"A renews", p.holderStep(holderRenews, func(a *holderView) bool { return a.mayRenew })},
		{"A ends its token", p.holderStep(holderEnds, func(a *holderView) bool { return a.mayEnd })},
		{"A releases or undoes", p.holderStep(holderDeletes, func(a *holderView) bool { return a.mayDelete })},
		{"the pipeline takes a step", p.drive},
		{"the pipeline reads a batch", p.read},
		{"a dial fails", p.failDial},
		{"the oldest batch is late", p.fallSilent},
		{"no second connection answers", p.holderStep(holderStalls, func(a *holderView) bool { return a.silent })},
		{"a tick passes", p.tick},
		{"B is granted", p.serverStep(serverEvent{action: serverGrantsRival})},
		{"B releases", p.serverStep(serverEvent{action: serverReleasesRival})},
		{"another client seals the node", p.serverStep(serverEvent{action: serverIsSealed})},
		{"the node restarts empty", p.serverFault(serverRestarts)},
		{"FLUSHALL", p.serverFault(serverFlushesData)},
		{"SCRIPT FLUSH", p.serverFault(serverFlushesScripts)},
	}
	add := func(apply func(s *pipelineState) bool, format string, arg any) {
		steps = append(steps, pipelineStep{fmt.Sprintf(format, arg), apply})
	}
	for _, op := range []backend.Op{backend.Acquire, backend.Extend, backend.Release} {
		add(p.serverStep(serverEvent{action: serverLoadsScript, script: op}), "another client loads the script of %v", op)
	}
	for conn := range maxConns {
		add(func(s *pipelineState) bool { return p.runCall(s, conn) }, "the node runs a call of connection %d", conn)
	}
	for n := range maxBatchCalls {
		add(func(s *pipelineState) bool { return p.fail(s, holderReadsEOF, n) }, "the connection breaks after %d replies", n)
		add(func(s *pipelineState) bool { return p.fail(s, holderTimesOut, n) }, "the connection times out after %d replies", n)
	}
	return steps
}

func (p *pipelineSearch) holderStep(action holderAction, may func(a *holderView) bool) func(s *pipelineState) bool {
	return func(s *pipelineState) bool {
		if !may(p.holderIn(s)) {
			return false
		}
		p.holders.step(&s.holder, holderEvent{action: action})
		return true
	}
}

func (p *pipelineSearch) serverStep(e serverEvent) func(s *pipelineState) bool {
	return func(s *pipelineState) bool {
		p.servers.step(&s.server, e)
		return true
	}
}

func (p *pipelineSearch) serverFault(action serverAction) func(s *pipelineState) bool {
	return func(s *pipelineState) bool {
		if !p.spendFault(s) {
			return false
		}
		p.servers.step(&s.server, serverEvent{action: action})
		p.dropDeadCalls(s)
		return true
	}
}

// spendFault counts a fault, and returns false if the scope has no room for it.
func (p *pipelineSearch) spendFault(s *pipelineState) bool {
	s.faults++
	return int(s.faults) <= p.faults
}

func (p *pipelineSearch) tick(s *pipelineState) bool {
	s.ticks++
	if int(s.ticks) > p.ticks {
		return false
	}
	p.holders.step(&s.holder, holderEvent{action: holderTicks})
	p.servers.step(&s.server, serverEvent{action: serverTicks})
	return true
}

// newest returns the connection that A has dialled last.
func (p *pipelineSearch) newest(s *pipelineState) int { return p.serverIn(s).conns - 1 }

func (p *pipelineSearch) drive(s *pipelineState) bool {
	switch output := p.holders.step(&s.holder, holderEvent{action: holderDrives}); output.want {
	case node.WantDial:
		s.unread = ""
		p.servers.step(&s.server, serverEvent{action: serverAccepts})
	case node.WantSend:
		if len(output.calls) > maxBatchCalls {
			panic("a batch has more than maxBatchCalls calls")
		}
		s.unrun[p.newest(s)] += output.calls
		p.dropDeadCalls(s)
	case node.WantNothing, node.WantHangUp, node.WantConfirm, node.WantInquiry:
	}
	return true
}

func (p *pipelineSearch) failDial(s *pipelineState) bool {
	if !p.spendFault(s) {
		return false
	}
	driven := s.holder // that move is known already, so only a dial costs a replay
	if p.holders.step(&driven, holderEvent{action: holderDrives}).want != node.WantDial {
		return false
	}
	p.holders.step(&s.holder, holderEvent{action: holderFailsToDial})
	return true
}

// fallSilent lets the node timeout elapse. The replies may still be read.
func (p *pipelineSearch) fallSilent(s *pipelineState) bool {
	if a := p.holderIn(s); a.inFlight == 0 || a.broken || a.silent || !p.spendFault(s) {
		return false
	}
	p.holders.step(&s.holder, holderEvent{action: holderFindsSilence})
	return true
}

// runCall runs the next call of a connection, also of one that A has given up.
func (p *pipelineSearch) runCall(s *pipelineState, conn int) bool {
	calls := s.unrun[conn]
	if calls == "" {
		return false
	}
	s.unrun[conn] = calls[1:]
	reply := p.servers.step(&s.server, serverEvent{action: serverRuns, conn: byte(conn), call: calls[0]})
	if a := p.holderIn(s); conn == p.newest(s) && a.inFlight > 0 && !a.broken {
		s.unread += string([]byte{reply})
	}
	p.dropDeadCalls(s)
	return true
}

// dropDeadCalls forgets the calls of connections that the server has ended. Replies on their way may still arrive.
func (p *pipelineSearch) dropDeadCalls(s *pipelineState) {
	for conn, dead := range p.serverIn(s).dead {
		if dead {
			s.unrun[conn] = ""
		}
	}
}

// read reads the oldest batch whole. Behind a batch that has failed, it fails the next one.
func (p *pipelineSearch) read(s *pipelineState) bool {
	a, e := p.holderIn(s), holderEvent{action: holderReads}
	switch {
	case a.inFlight == 0, !a.broken && len(s.unread) < a.awaited:
		return false
	case !a.broken:
		e.replies, s.unread = s.unread[:a.awaited], s.unread[a.awaited:]
	}
	p.holders.step(&s.holder, e)
	return true
}

// fail ends the connection for A after n replies to the oldest batch. The server may still run the rest. The end of
// a connection that the server has cut is no further fault.
func (p *pipelineSearch) fail(s *pipelineState, how holderAction, n int) bool {
	a, conn := p.holderIn(s), p.newest(s)
	if a.broken || n >= a.awaited || n > len(s.unread) || !p.serverIn(s).dead[conn] && !p.spendFault(s) {
		return false
	}
	p.holders.step(&s.holder, holderEvent{action: how, replies: s.unread[:n]})
	s.unread, s.unrun[conn] = "", p.withoutReads(s.unrun[conn])
	return true
}

// withoutReads drops the calls that change nothing on the server, from a connection whose replies nobody reads.
func (p *pipelineSearch) withoutReads(calls string) string {
	var writes []byte
	for _, n := range []byte(calls) {
		if op := p.calls.values[n].Op; op != backend.Check && op != backend.Hello && op != backend.ReadType {
			writes = append(writes, n)
		}
	}
	return string(writes)
}
