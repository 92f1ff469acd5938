package change

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file tells the clients' routine writes of a seal from those of another operator's command.
//
// On a server that evicts keys, clients write the seal again all the time, so a write that expects the text that it has
// read could lose every race. But they change only the time and the replication ID, and judge reads neither. So the
// server compares only the settings of a seal in force (see callFor), and the change record, which no client writes.
// That leaves two things to the first pass, after which clients write no seal of the old list:
//
//   - A client may have begun a longer quarantine than the run has read. The change must outlast it.
//   - A node may have lost its seal, or a client may have sealed one that had none. The run must judge that node anew.

// maxFirstPasses limits the attempts at the first pass. Each further one needs a node that loses or gets its seal
// within a round trip.
const maxFirstPasses = 5

// writeFirst makes the first pass of a command, and repeats it if clients have changed what it is based on. judge
// decides whether the command may replace seals that the run had not read.
func (c *change) writeFirst(ctx context.Context, pass func(*participant) step, judge func() error) error {
	for attempts := 1; ; attempts++ {
		answers, err := c.attempt(ctx, pass)
		lengthened := c.outlastQuarantines(answers)
		if err == nil && !lengthened {
			return nil
		}

		// The closed seals tell a run that resumes the change how long the quarantine is, so write them again.
		if err == nil {
			return c.write(ctx, pass)
		}

		// Try again only if clients or evictions explain every failure. A cancelled run has no answers at all.
		refused := slices.DeleteFunc(answers, func(w written) bool { return w.Code == backend.OK })
		if len(refused) == 0 || attempts == maxFirstPasses || slices.ContainsFunc(refused, c.needsOperator) {
			return err
		}

		// A node that was empty may now belong to another deployment, so no new seal is replaced before it is judged.
		for _, w := range refused {
			w.to.learn(w.Reply)
		}
		//mutant:RetryUnjudged continue
		if err := judge(); err != nil {
			return err
		}
	}
}

// outlastQuarantines raises c.quarantine to the longest quarantine in the answers, and reports whether it had to.
func (c *change) outlastQuarantines(answers []written) (lengthened bool) {
	//mutant:LateQuarantine,QuarantineForgotten return false
	for _, w := range answers {
		if w.Reply != nil && w.Reply.QuarantineTTL > clock.CeilMillis(c.quarantine) {
			c.quarantine = w.Reply.QuarantineTTL
			lengthened = true
		}
	}
	return lengthened
}

// needsOperator reports whether a write failed for another reason than an eviction of the seal or a client's new seal.
func (c *change) needsOperator(w written) bool {
	// Clients never write the change record.
	if w.Code != backend.Other || w.Reply.Change != w.to.recordText {
		return true
	}

	found, _ := seal.Parse(w.Reply.Seal)
	return w.Reply.Seal != "" && !c.isKnownSetting(found.Spec, w.to)
}

// isKnownSetting reports whether s is what a client of the command's list, or of a list that it has read, writes to p.
func (c *change) isKnownSetting(s seal.Spec, p *participant) bool {
	if !s.IsInForce() {
		return false
	}

	return s == p.voter().Spec() || c.count(func(q *participant) bool {
		known := q.lastInForce().Spec
		known.DB = s.DB // the database and the votes differ between the nodes of a list
		known.Votes = s.Votes
		return known == s
	}) > 0
}

// judgeAgain judges the nodes as the first pass has left or found them, just as a repeated command would. It runs
// before that pass is repeated because a node has lost its seal, or got one from a client. If only the last pass would
// remain, it returns errSealedMeanwhile, since a list that has been opened must not be closed again.
func (c *change) judgeAgain() error {
	c.open = nil // judge appends to it
	opened, err := c.judge()
	if err == nil && opened {
		return errSealedMeanwhile
	}
	return err
}
