package guards_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/testing/mutant"
	"github.com/redlock-go/redlock/internal/testing/search"
	"github.com/redlock-go/redlock/internal/testing/sim"
	"github.com/redlock-go/redlock/internal/testing/simclient"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A test that sees nothing proves nothing. A control is the same test without the guard:
// it has to see what the guard prevents.
type control struct {
	name string
	m    mutant.Mutant
	test func(t *testing.T)
}

var controls = []control{
	{"a node restarts under a bare majority", mutant.NoSeal, func(t *testing.T) {
		require.NoError(t, bareMajority(t), "a second holder was expected")
	}},
	{"a real copy that lags, and back", mutant.NoInfo, func(t *testing.T) {
		testmain.Long(t)
		require.NoError(t, lagging(t), "a second holder was expected")
	}},
	{"a real Cluster's slots are taken over by a copy that lags", mutant.BucketSeal, func(t *testing.T) {
		testmain.Long(t)
		require.NoError(t, takenOver(t), "a second holder was expected")
	}},
	{"real sentinels promote a copy that lags", mutant.NoSeal, func(t *testing.T) {
		testmain.Long(t)
		runs := 2 * sentinelRuns(t)
		doubles, _ := promoted(t, runs)
		t.Logf("two holders, of %d promotions: %v", runs, doubles)
		require.NotZero(t, doubles["lacked"], "two holders were expected")
	}},
	{"an answer is lost while a lease renews itself", mutant.UnbackedRenewal, fails(storyLostAnswerWhileRenewing)},
	{"a holder has a shorter TTL than its rival", mutant.UnbackedRenewal, fails(storyShorterTTL)},
	{"an Extend is shorter than what is left", mutant.UnbackedRenewal, fails(storyShortExtend)},
	{"a lease had ended on an old master before that stood down", mutant.UnbackedRenewal, fails(storyAnyHeir)},
	{"the search finds a renewal without backing", mutant.UnbackedRenewal, search.FindsCounterexample},
	{"the search finds a late grant", mutant.LateGrant, search.FindsCounterexample},
	{"the search finds a quorum of one", mutant.HalfQuorum, search.FindsCounterexample},
	{"the search finds a validity from the answer", mutant.ValidFromReply, search.FindsCounterexample},
	{"an answer of a real server is lost", mutant.UnbackedRenewal, failsOnServers(storyRealLostAnswer)},
	{"a delete is late at a real server", mutant.LateUndo, failsOnServers(storyRealLateDelete)},
	{"a replica's role is not read", mutant.NoInfo, fails(storyReplica)},
	{"a waiter leaves its queue while the node is away", mutant.NoDebts, fails(storyOwedLeave)},
	{"a process asks again right after it has woken another", mutant.NoStandBack, fails(storyNoGap)},
	{"a woken caller loses or gives up", mutant.NoPassOn, fails(storyWokenInVain)},
	{"readers and writers without quarantine", mutant.NoQuarantine, mixes},
	{"readers and writers who join them", mutant.JoinsReaders, mixes},
	{"writers who ask for no way", mutant.NoClaim, func(t *testing.T) {
		for _, nodes := range []int{3, 5} {
			_, vain := starved(t, nodes)
			require.NotZero(t, vain)
		}
	}},
	{"who overtakes in a queue is seen as such, not only by what follows", mutant.FreshTicket, func(t *testing.T) {
		for seed := uint64(25); seed < 300; seed++ { // the first that shows it is 26
			g := simclient.New(seed, sim.Settings{})
			simclient.Fairly(g)
			if g.Play(); strings.Contains(g.Broken, "stood in the queue") {
				t.Logf("seed %d: %s", seed, g.Broken)
				return
			}
		}
		t.Fatal("entries that were lost are made again behind others, and nobody noticed")
	}},
	{"a queue whose entries outlive their waiters", mutant.NoPrune, queues(300)},
	{"a queue with a ticket by arrival, on each node its own", mutant.ArrivalTicket, queues(3000)},
	{"a queue where an entry that was lost is made again with another ticket", mutant.FreshTicket, queues(3000)},
	{"a queue where a release deletes", mutant.ReleaseDeletes, queues(3000)},
	{"a queue where a name that is kept for us counts as a vote", mutant.ReservedVote, queues(300)},

	// Two guards keep an old master's clients from a second truth: see TestSimulationSentinelBeyond.
	{"unheard sentinels, but min-replicas", mutant.Unheard, func(t *testing.T) { simclient.CutHolds(t, node.DeposedFor) }},
	{"unheard sentinels, and no min-replicas", mutant.Unheard, func(t *testing.T) { simclient.CutBreaks(t, 0) }},
	{"a group with the quarantine of a plain master", mutant.NoLag, func(t *testing.T) { simclient.CutBreaks(t, node.DeposedFor) }},
}

// fails is the control of a story that is not the one in its mutant's case.
func fails(story func(*testing.T) string) func(*testing.T) {
	return func(t *testing.T) {
		mutant.Guarded(func() { require.Empty(t, story(t), "with the guard") })
		require.NotEmpty(t, story(t))
	}
}

// failsOnServers is fails for a story that takes seconds, and has a test of its own with the guard.
func failsOnServers(story func(*testing.T) string) func(*testing.T) {
	return func(t *testing.T) {
		testmain.Long(t)
		require.NotEmpty(t, story(t))
	}
}

func mixes(t *testing.T) {
	testmain.Long(t)
	require.NotEmpty(t, share(t, 300).sin)
}

// queues looks for what callers that queue run into, in so many seeds.
func queues(seeds int) func(t *testing.T) {
	return func(t *testing.T) {
		testmain.Long(t)
		t.Log(simclient.MedianSeeds(func(run int) int {
			_, broken, seed, _, _ := simclient.PlaySeeds(run*seeds, seeds, sim.Settings{}, simclient.Fairly)
			require.NotEmpty(t, broken, "the mutant survived %d seeds", seeds)
			return int(seed) - run*seeds + 1
		}))
	}
}

func (c control) run(t *testing.T) {
	mutant.Turn(c.m)
	defer mutant.Turn(0)
	c.test(t)
}
