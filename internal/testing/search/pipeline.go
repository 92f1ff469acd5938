package search

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file visits every state of one pipeline to one node: the holder A (holder.go), the server with its other clients
// (server.go), and the connections between the two (steps.go).

const (
	// pipelineTick is so long that a TTL and its quarantine end in the same tick.
	pipelineTick = 10 * time.Second
	// roundTrip is how much later in its tick a reply is read than anything is sent. The pipeline measures a far link
	// by that, and needs no time to pass between steps.
	roundTrip = 3 * node.NearLink
	// nodeTimeout makes an extend stale that runs in a later tick than it was sent in.
	nodeTimeout = time.Second

	maxConns = 4 // one, and one more for each fault
	nodeName = "node"
	lockName = "lock"
)

func wallAt(ticks int) time.Time {
	return time.Unix(1_700_000_000, 0).UTC().Add(time.Duration(ticks) * pipelineTick)
}

// pipelineScope bounds a search of the pipeline.
type pipelineScope struct {
	attempts, renewals int  // of A, in all
	ticks, ttlTicks    int  // how many ticks pass, and how many a TTL or a quarantine lasts
	faults             int  // of any kind: a dial or a connection that fails, SCRIPT FLUSH, FLUSHALL, a restart
	noKill             bool // the server refuses CLIENT KILL
}

func (s pipelineScope) String() string {
	text := fmt.Sprintf("attempts %d, renewals %d, ticks %d, TTL %d, faults %d", s.attempts, s.renewals, s.ticks, s.ttlTicks, s.faults)
	if s.noKill {
		text += ", no kill"
	}
	return text
}

// ttl ends in the middle of a tick, so that neither the drift nor the longer quarantine takes a tick of its own.
func (s pipelineScope) ttl() time.Duration {
	return time.Duration(s.ttlTicks)*pipelineTick - pipelineTick/2
}

func (s pipelineScope) deployment() *node.Deployment {
	return node.NewDeployment(seal.NewSettings([]string{nodeName}, seal.Strict, locktest.DefaultPrefix, s.ttl()))
}

// setting is what all states of the holder and the server share.
type setting struct {
	pipelineScope
	rules   protocol.Rules
	shared  *node.Deployment // of the other clients, which only read it
	calls   catalog[backend.Call]
	replies catalog[backend.Reply]
}

// pipelineState is a state of the search. Calls and replies are strings of their numbers in the catalogs.
type pipelineState struct {
	holder, server int32
	ticks, faults  uint8            // so far
	unrun          [maxConns]string // the calls that the server has yet to run, by connection
	unread         string           // the replies on A's newest connection
}

type pipelineSearch struct {
	*setting
	holders *machine[holderEvent, holderOutput, holderView]
	servers *machine[serverEvent, byte, serverView]
}

func newPipelineSearch(scope pipelineScope) *pipelineSearch {
	set := &setting{pipelineScope: scope, rules: locktest.Rules(), shared: scope.deployment()}
	return &pipelineSearch{
		setting: set,
		holders: newMachine(func() subject[holderEvent, holderOutput, holderView] { return newHolder(set) }),
		servers: newMachine(func() subject[serverEvent, byte, serverView] { return newServer(set) }),
	}
}

func (p *pipelineSearch) holderIn(s *pipelineState) *holderView { return &p.holders.views[s.holder] }
func (p *pipelineSearch) serverIn(s *pipelineState) *serverView { return &p.servers.views[s.server] }

// violation returns what must not be true of a state, or "".
func (p *pipelineSearch) violation(s *pipelineState) string {
	a, n := p.holderIn(s), p.serverIn(s)
	switch {
	case a.backed && n.backsRival:
		return "the node backs both A and B"
	case a.settled && !p.noKill && n.token != "" && n.token != rivalToken && n.token != a.token:
		return fmt.Sprintf("the pipeline is settled, and the key of %s stands, which has ended", n.token)
	}
	return a.violation
}

// run visits the states of the scope, breadth first. It returns their number, and the shortest way to a violation
// with that as its last line; nil if there is none.
func (p *pipelineSearch) run() (states int, counterexample []string) {
	type edge struct {
		parent int32
		step   uint8
	}
	steps := p.steps()
	edges, queue, seen := []edge{{}}, []pipelineState{{}}, map[pipelineState]struct{}{{}: {}}
	var next pipelineState
	for at := 0; at < len(edges); at, queue = at+1, queue[1:] {
		if v := p.violation(&queue[0]); v != "" {
			var path []pipelineStep
			for i := at; i > 0; i = int(edges[i].parent) {
				path = append(path, steps[edges[i].step])
			}
			slices.Reverse(path)
			return len(edges), append(p.describe(path), v)
		}
		for i, step := range steps {
			next = queue[0]
			if !step.apply(&next) || next == queue[0] {
				continue
			}
			seen[next] = struct{}{}
			if len(seen) > len(edges) {
				edges, queue = append(edges, edge{int32(at), uint8(i)}), append(queue, next)
			}
		}
	}
	return len(edges), nil
}

// describe returns a line for each step of a path, with the calls that are left to run after it.
func (p *pipelineSearch) describe(path []pipelineStep) (lines []string) {
	var s pipelineState
	for _, step := range path {
		step.apply(&s)
		columns := []string{fmt.Sprintf("%-44s key %-2s", step.name, p.serverIn(&s).token)}
		for conn, calls := range s.unrun {
			var names []string
			for _, n := range []byte(calls) {
				c := &p.calls.values[n]
				names = append(names, strings.TrimSpace(fmt.Sprint(c.Op, " ", c.Token)))
			}
			if len(names) > 0 {
				columns = append(columns, fmt.Sprintf("connection %d: %s", conn, strings.Join(names, ", ")))
			}
		}
		lines = append(lines, strings.Join(columns, "  "))
	}
	return lines
}

// controlScope has two faults, since an owed delete that meets NOSCRIPT takes a break and a SCRIPT FLUSH.
var controlScope = pipelineScope{attempts: 1, renewals: 1, ttlTicks: 1, faults: 2}

// FindsPipelineCounterexample is the control of the pipeline's search: without a guard it has to find a counterexample.
func FindsPipelineCounterexample(t *testing.T) {
	_, counterexample := newPipelineSearch(controlScope).run()
	require.NotEmpty(t, counterexample)
	t.Logf("%d steps:\n%s", len(counterexample)-1, strings.Join(counterexample, "\n"))
}
