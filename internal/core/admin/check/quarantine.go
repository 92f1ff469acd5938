package check

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file explains a running quarantine. A server whose clock is set back keeps the quarantine's key for too long.
// Clients cut that excess if the key says how long it should last, and otherwise only the operator can.

// checkQuarantine reports the quarantine of node i, whose seal got is valid, and why it lasts longer than usual if it does.
func checkQuarantine(s *nodeset.Set, r *Report, i int, reply *backend.Reply, got seal.Seal, now clock.Moment) {
	// The server keeps the key for the sum of QuarantineTTL and QuarantineExcess, the part that is known to come from a
	// clock that was set back.
	left := reply.QuarantineTTL.Round(time.Millisecond)
	what := "it is quarantined for another " + (left + reply.QuarantineExcess).String()

	// Another client may know of a failover that this one cannot see. So only the quarantine after a failover, which
	// also waits for the old master, is enough for all.
	long := clock.CeilMillis(max(s.Voters[i].Quarantine(), s.Deployment.Quarantine+trust.DeposedFor))

	switch {
	case reply.QuarantineExcess > backend.NoticeableStep:
		cutter := s.Deployment.Survey().Sealers
		if s.Voters[i].Spec().Votes > 0 { // a Cluster
			cutter += " in each bucket"
		}
		r.add(Problem, what+", because its clock was set back, or is behind that of the master before it",
			fmt.Sprintf("cut that to %v with %s", left, cutter))
	case left > long+backend.NoticeableStep:
		r.add(Problem, what+", which is more than these settings need: either it covers the leases of an earlier, higher max TTL, "+
			"or its clock was set back and no client can tell by how much, as when the seal was evicted",
			fmt.Sprintf("wait, if a lease of a higher max TTL may still be held; otherwise cut it to %v: %s", long, cutAdvice(s, i, long)))
	default:
		r.add(Problem, what+explainQuarantine(reply, got, now), "wait")
	}
}

// explainQuarantine returns clauses on when a quarantine began, and why. A seal records no cause, so that is concluded
// from the server.
func explainQuarantine(reply *backend.Reply, got seal.Seal, now clock.Moment) (text string) {
	// A seal is dated ahead if it covers the leases of earlier settings.
	since := now.Wall - got.At
	if got.At != 0 && since > -time.Second {
		text = fmt.Sprintf(", and has been for %v", max(since, 0).Round(time.Second))
	}

	// A quarantine begins only when a client notices the restart.
	const timeToNotice = time.Minute
	f := reply.Facts
	cause := "a restart, a flush or a change of the settings, or because it is new"
	switch {
	case f.Evicts() && reply.Evicted > 0:
		cause = "an eviction"
	case f.Promoted:
		cause = "a failover"
	case got.At != 0 && clock.Of(f.UptimeSecond, time.Second)-timeToNotice <= since:
		cause = "a restart, or because it is new"
	}
	return text + ", probably after " + cause + ": " + describeServer(f)
}

// describeServer returns what a server shows of a failover or a restart.
func describeServer(f *backend.Facts) string {
	if f.Promoted {
		return "its server was a replica, and has been promoted"
	}
	return fmt.Sprintf("its server started %v ago", clock.Of(f.UptimeSecond, time.Second))
}

// cutInKeyAndLedger is the script that an operator is advised to run in cache mode. It moves the end of the quarantine
// in its key and in the ledger, and creates neither.
const cutInKeyAndLedger = `redis.call('PEXPIRE',KEYS[1],ARGV[1]) return redis.call('ZADD',KEYS[2],'XX','CH',-(redis.call('TIME')[1]+1)*1000-ARGV[1],'')`

// cutAdvice returns how an operator lets the quarantine of node i last for length. The command counts from when it
// is run, so it stays safe if another quarantine has begun by then.
func cutAdvice(s *nodeset.Set, i int, length time.Duration) string {
	spec := s.Voters[i].Spec()
	where := fmt.Sprintf("in database %d of its master", spec.DB)
	tag := ""
	if spec.Votes > 0 {
		where = "for each bucket, in the lock's database of its master and with its hash tag in place of {TAG} (docs/quarantine.md has a loop)"
		tag = "{TAG}"
	}

	key := tag + s.Deployment.QuarantineKey
	if s.Deployment.LedgerKey == "" {
		return where + diag.CommandLead + fmt.Sprintf("PEXPIRE %s %d", diag.QuoteWord(key), length.Milliseconds())
	}
	return where + diag.CommandLead + fmt.Sprintf("EVAL %q 2 %s %s %d", cutInKeyAndLedger, diag.QuoteWord(key), diag.QuoteWord(tag+s.Deployment.LedgerKey), length.Milliseconds())
}

// describeQuarantines returns the end of the verdict's text: how many nodes lack their vote because of a quarantine, and for
// how long. It returns "" if there are none. writes is the result of testWrites.
func describeQuarantines(s *nodeset.Set, writes map[*node.Voter]node.Answer, ballots map[*node.Voter]ballot) (text string) {
	// By node. On a Cluster, the longest quarantine of its buckets stands for all.
	running := make(map[int]time.Duration)
	due := make(map[int]time.Duration)
	for site, a := range writes {
		q, isQuarantined := errtype.As[*diag.Quarantined](a.Err)
		if !isQuarantined || ballots[site] != noVote {
			continue
		}

		// A quarantine begins with the new seal. While none can be written, waiting does not help.
		i := site.Config().Index
		if needsSeal, _ := site.NeedsSeal(); !needsSeal {
			running[i] = max(running[i], q.Left)
		} else if maySeal(s) {
			due[i] = max(due[i], q.Left)
		}
	}

	if len(running) > 0 {
		text += fmt.Sprintf("; %s in quarantine for another %s", nodesAre(len(running)), span(running))
	}
	if len(due) > 0 {
		text += fmt.Sprintf("; %s due for a quarantine of %s, which the next acquire begins", nodesAre(len(due)), span(due))
	}
	return text
}

func nodesAre(n int) string {
	if n == 1 {
		return "1 node is"
	}
	return fmt.Sprintf("%d nodes are", n)
}

// span returns the range of the nodes' times. They are rounded up to seconds, so that waiting for that long is enough.
func span(byNode map[int]time.Duration) string {
	times := slices.Sorted(maps.Values(byNode))
	roundUp := func(d time.Duration) time.Duration { return (d + time.Second - 1).Truncate(time.Second) }

	shortest, longest := roundUp(times[0]), roundUp(times[len(times)-1])
	if shortest == longest {
		return longest.String()
	}
	return shortest.String() + " to " + longest.String()
}
