package chaos

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
	"github.com/redlock-go/redlock/internal/core/config"
)

// Judge judges what a user has recorded elsewhere: a work log, or a history as [Config.Dir] gets it.
func Judge(recorded io.Reader) (Result, error) {
	out := Result{Verdict: Clean, Profile: Assume, NodeNames: []string{}, Faults: []FaultRecord{}, FaultCounts: map[Kind]int{}}
	in := bufio.NewReader(config.Decode(recorded))
	span, isSparse := worklog.Seconds, false
	if start, _ := in.Peek(2); bytes.Equal(start, []byte(`{"`)) {
		h, err := judge.Read(in)
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) { // a process that is killed leaves a torn line
			return Result{}, err
		}
		out.History, out.Judged = h, judge.Judge(h, judge.Options{})
	} else {
		log, err := worklog.Read(in)
		if err != nil {
			return Result{}, err
		}
		span, isSparse = worklog.Lines, !log.CouldShowOverlap()
		out.History, out.Judged, out.FromLog, out.Untimed = log.History(), log.Judge(span), true, true
	}
	v := out.Judged
	out.Ops, out.Unknowns, out.Grants, out.Names, out.Clients = v.Ops, v.Unknowns, v.Grants, v.Names, v.Clients
	out.Fenced = countFenced(out.History)
	out.accuse(v, span)
	switch {
	case !v.OK():
		out.Verdict = Violated
	case v.Grants == 0:
		out.showsNothing("the file has no hold of two lines or more")
	case !hasPassed(out.History):
		out.showsNothing("no lock passed from one client to another; the client is the part of HOLD before its last dot")
	case isSparse:
		out.showsNothing(sparseLog)
	}
	return out, nil
}
