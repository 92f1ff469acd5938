package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file follows whether a node that answers also votes, for the log and the hooks. It reads the answers that the
// callers get, and changes none of them. late.go reports a node that does not answer.

// standing is what has been reported about the node's votes and its data.
type standing struct {
	hasMissedVote bool   // the next vote is to be reported
	hasDenied     bool   // the node has denied an acquire since it last voted
	hasSeal       bool   // a valid seal has been seen since the last report of a loss
	sealedRun     string // the run_id of the server that had it
}

// refusal is the state of a server that answers, but takes no locks. Callers' calls are still sent to it.
//
// Any call can begin a refusal, but only the pipeline's own write test ends it. A full server still runs some writes,
// such as renewals, so the callers' answers would have the node go down and up at their own rate. And an idle Locker has none.
type refusal struct {
	isOn   bool
	testAt time.Duration // monotonic: when the next write test is due
	yields bool          // the last test was left to a sibling, so the next is also due once that one's has passed
}

// writeTestEvery is the interval of the write tests. It delays no caller, only the report that a refusal is over.
const writeTestEvery = time.Second

// WriteTest returns a write that changes nothing, provided that key does not exist. Its answer has an error exactly if the
// node would give an acquire no vote.
func WriteTest(key string) backend.Call { return backend.Call{Op: backend.Try, Key: key} }

// queueWriteTest queues a write test if one is due.
func (p *Pipeline) queueWriteTest(now clock.Moment) {
	if !p.refusal.isOn || p.isVoterClosing {
		return
	}
	hasSiblingPassed := p.refusal.yields && !p.siblings.isRefusing()
	if now.Mono < p.refusal.testAt && !hasSiblingPassed {
		return
	}

	p.refusal.testAt = now.Mono + writeTestEvery
	isOwnTurn := p.siblings.takeWriteTest(now.Mono, p.refusal.testAt)
	p.refusal.yields = !isOwnTurn
	if !isOwnTurn {
		return
	}

	test := WriteTest(p.Deployment.TryKey)
	p.queue = append(p.queue, &Call{Op: test.Op, Own: &test, isWriteTest: true, askedAt: now.Instant})
}

// followAnswer reports what the answer a to c shows about the node's votes. verdict is that of its batch.
func (p *Pipeline) followAnswer(c *Call, a *Answer, verdict *trust.Verdict, now clock.Moment) {
	if a.Err != nil && diag.RefusesLocks(a.Err) {
		p.noteRefusal(c, a.Err, now)
		return
	}

	// The test only has to escape a refusal, so it also passes in quarantine.
	hasPassed := c.isWriteTest && a.Code != backend.None && !p.isEndingConn // an error that ends the connection is no recovery
	if hasPassed && p.refusal.isOn {
		p.refusal = refusal{}
		p.reports.wakeOthers = p.reports.wakeOthers || p.siblings.isRefusing() // the siblings that yield
		p.siblings.recordRefusal(false)
		p.endPacing()
		if p.reports.up { // otherwise markUp reports the node's return
			p.reports.add(Event{Accepts: true})
		}
	}

	switch {
	case a.Err != nil && c.needsClosingCheck():
		p.standing.hasMissedVote = true
		if c.Op == backend.Acquire && isDenial(a) {
			p.standing.hasDenied = true
			p.reports.add(Event{Denies: true, Err: a.Err})
		}
	case a.Err != nil: // the call was no vote, so its failure shows nothing
	case p.standing.hasMissedVote && verdict.Counts() && p.showsVote(c, a):
		p.standing.hasMissedVote = false
		p.standing.hasDenied = false
		p.reports.add(Event{VotesAgain: true})
	}
}

// noteRefusal records that the server has refused c with err. However many calls fail, it reports only the first, and then
// each write test.
func (p *Pipeline) noteRefusal(c *Call, err error, now clock.Moment) {
	begins := !p.refusal.isOn
	if begins {
		p.refusal = refusal{isOn: true, testAt: now.Mono + p.Deployment.Jitter.Shorten(writeTestEvery)}
	}

	p.siblings.recordRefusal(true)
	p.standing.hasMissedVote = true
	if begins || c.isWriteTest {
		p.reports.add(Event{Refuses: true, Err: err})
	}
}

// isDenial reports whether a is the failure of an acquire that no other event explains, as for a missing right. An
// error that ends the connection is reported if the next one fails too, and a Cluster's slots move in normal operation.
func isDenial(a *Answer) bool {
	if a.Code != backend.Error {
		return a.Vote() == vote.Misconfigured
	}

	_, isOfSlot := errtype.As[*diag.Slot](a.Err)
	return !isOfSlot && !diag.DropsConn(a.Reply.Err)
}

// showsVote reports whether the answer a to c, whose closing check has passed, shows that the node votes.
func (p *Pipeline) showsVote(c *Call, a *Answer) bool {
	if p.isLate() { // no caller has waited for this answer
		return false
	}

	// A server that takes no locks may still renew them, and show them as held.
	needsWrite := p.refusal.isOn || p.standing.hasDenied
	switch c.Op {
	case backend.Acquire, backend.Try:
		return a.Code == backend.OK || !needsWrite
	case backend.Extend, backend.Register:
		return !needsWrite
	}
	return false
}

// wantsCheckAfter reports whether c gets a closing check only to find out whether the node votes again. A waiter behind a
// holder, such as a leader's standby, sends nothing but polls.
func (s *standing) wantsCheckAfter(c *Call) bool { return s.hasMissedVote && c.Op == backend.Register }

// noteSeal records that the node has a valid seal.
func (p *Pipeline) noteSeal() {
	p.standing.hasSeal = true
	p.standing.sealedRun = p.server.facts.RunID
}

// reportStaleSeal is reportLoss for a seal that is no longer valid.
func (p *Pipeline) reportStaleSeal(why string) {
	// A first replica or a backup changes the replication ID, and best effort keeps no origin that would explain it.
	isSameProcess := p.server.facts.RunID == p.standing.sealedRun
	if p.Deployment.HasQuarantine() || !isSameProcess {
		p.reportLoss(Event{Loss: why})
	}
}

// reportLoss reports that the node no longer has the valid seal that this client has seen, once for each such seal.
func (p *Pipeline) reportLoss(loss Event) {
	if p.standing.hasSeal {
		p.standing.hasSeal = false
		p.standing.hasMissedVote = true
		p.reports.add(loss)
	}
}
