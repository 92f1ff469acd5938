package check

import (
	"errors"
	"strings"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file says what follows if a server lacks one of the scripts' commands, or denies it to the user.

// lack is what follows from a missing command.
type lack struct {
	severity    Severity // a Problem only if exclusive locks fail
	stopsGrants bool     // an acquire may fail
	effect      string
}

// lackOf returns what follows from the lack of a command.
func lackOf(command string, inCacheMode bool) lack {
	const noQueue = "waiters have to poll and are served in no order, and fair locks, read locks, multi-locks and tools may fail"
	noLocks := lack{Problem, true, "locks fail"}

	switch command {
	case "PEXPIRE":
		return lack{Problem, false, "leases are granted but not renewed"}
	case "EXISTS":
		return lack{Problem, false, "callers that have to wait fail, and so do read locks and multi-locks"}
	case "DEL":
		return lack{Warning, false, "a release lets the key expire instead, and a change of the mode may fail"}
	case "PUBLISH":
		return lack{Warning, false, "waiters are not woken and have to poll"}
	case "ZPOPMIN":
		return lack{Warning, false, "clients with different lists of nodes may go unnoticed"} // lists.lua drops the oldest list with it
	case "ZADD", "ZREM", "ZSCORE", "ZRANGEBYSCORE":
		if inCacheMode { // the ledger is a sorted set
			return noLocks
		}
		return lack{Warning, false, noQueue + "; a full server may evict run records"}
	case "TYPE", "ZCARD", "ZRANGE":
		return lack{Warning, false, noQueue}
	}
	return noLocks
}

// checkCommands adds a finding for each line of the reply that rights.lua has had from node i. name is the random name of
// the lock that was tried. checkCommands reports whether the node has all that an acquire needs.
func checkCommands(s *nodeset.Set, r *Report, i int, lines []string, name string) (mayVote bool) {
	mayVote = true
	for _, line := range lines {
		command, why, _ := strings.Cut(line, " ")
		why = strings.ReplaceAll(why, name, "…")
		err := s.Voters[i].Config().Keys().Explain(errors.New(why))

		switch {
		case diag.LacksRight(err):
			l := lackOf(command, s.Deployment.Mode == seal.Cache)
			_, do := diag.Advice(err, diag.RightsAdvice)
			r.add(l.severity, command+" is refused, so "+l.effect+" ("+why+")", do)
			mayVote = mayVote && !l.stopsGrants
		case !strings.Contains(why, "READONLY"): // replicas are detected elsewhere
			r.addWritesRefused(why, diag.Explain(errors.New(why)))
			mayVote = false
		}
	}
	return mayVote
}
