package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/scripts"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file has the checks of the user's ACL rights, and those of shared hosts and eviction.

var rightsScript = scripts.Load("rights")

// rightsCall returns the call that tries the scripts' commands on the keys of a lock that does not exist. Its result has
// a line for each command that has failed.
func rightsCall(key, name string) backend.Call {
	keys := []string{
		key, backend.LabelKey(key), backend.MarkKey(key, name), backend.FencePrefix + key,
		backend.QueueCounterPrefix + key, backend.QueuePrefix + key, backend.EndsPrefix + key,
	}
	return backend.Evaluation{Script: rightsScript, Keys: keys, Args: []string{backend.ChannelPrefix + name}, Outcome: backend.List.Outcome}.Call("")
}

// checkRights tests the user's rights on the given nodes. It tries the commands of the lock's scripts on unused keys,
// CLIENT KILL on a connection ID that cannot exist, and the SUBSCRIBE that waiters need. writes is the result of
// testWrites. checkRights returns the nodes on which the script has failed, or was denied something that
// locks may need.
func checkRights(ctx context.Context, s *nodeset.Set, reports []Report, nodes []int, writes map[*node.Voter]node.Answer) (doubted []int) {
	name := token.NewID()
	key := s.Prefix + name
	// The errors of Ask are also in the answers.
	tried, _ := s.Ask(ctx, nodes, func(int) backend.Call { return rightsCall(key, name) })
	unwritten := refusedWrites(s, writes)
	killed, _ := s.Ask(ctx, nodes, func(int) backend.Call {
		return backend.Call{Op: backend.Kill, Key: key, Client: backend.Client{ClientID: 1 << 62}}
	})

	for _, i := range nodes {
		r := &reports[i]
		mayVote := tried[i].Err == nil
		if mayVote {
			mayVote = checkCommands(s, r, i, tried[i].Reply.Result.Texts(), name)
		}
		if !mayVote {
			doubted = append(doubted, i)
		}

		// An error is cleared once a finding explains it. Any that remains means that the rights were not checked.
		subscribeErr := checkSubscriptions(ctx, s, r, i, backend.ChannelPrefix+name)
		scriptErr := tried[i].Err
		if diag.LacksRight(scriptErr) {
			what, do := diag.Advice(scriptErr, diag.RightsAdvice)
			r.add(Problem, what, do)
			scriptErr = nil
		}

		writeErr := unwritten[i].Err
		if e, ok := errtype.As[*diag.Hinted](writeErr); ok && unwritten[i].Code == backend.Error {
			r.addWritesRefused(e.Err.Error(), e)
			writeErr = nil
		} else if diag.LacksRight(writeErr) {
			if r.OK { // otherwise the script has already reported the missing right
				what, do := diag.Advice(writeErr, diag.RightsAdvice)
				r.add(Problem, what, do)
			}
			writeErr = nil
		}

		killErr := killed[i].Err
		refusal := s.Voters[i].KillRefused()
		if diag.LacksRight(killErr) {
			refusal = killErr
			killErr = nil
		}
		if refusal != nil {
			_, do := diag.Advice(diag.Explain(refusal), diag.RightsAdvice)
			r.add(Warning, "CLIENT KILL, CLIENT ID or CLIENT INFO is refused, so keys that this client left on a hung node are cleaned up by repeated deletes instead", do)
		}

		if why := cmp.Or(scriptErr, writeErr, killErr, subscribeErr); why != nil {
			r.addUnchecked(ctx, "the user's rights", why)
		}
	}
	return doubted
}

// refusedWrites returns by node the first answer in writes that has an error, except those that checkSeal explains.
func refusedWrites(s *nodeset.Set, writes map[*node.Voter]node.Answer) []node.Answer {
	unwritten := make([]node.Answer, len(s.Voters))
	for _, site := range s.SealSites {
		a := writes[site]
		i := site.Config().Index
		if !isAboutSeal(&a) && unwritten[i].Err == nil {
			unwritten[i] = a
		}
	}
	return unwritten
}

// isAboutSeal reports whether a node has taken the write of testWrites, and lacks its vote only because of a seal.
func isAboutSeal(a *node.Answer) bool {
	isWritten := a.Reply != nil && a.Reply.Code == backend.OK
	if !isWritten || diag.LacksRight(a.Err) {
		return false
	}
	return a.Quarantined || errors.Is(a.Err, diag.ErrConfig)
}

// checkSubscriptions tries SUBSCRIBE on node i and on its sentinels, and adds a finding if it is refused. It returns an
// error if the node could not be checked. A sentinel that could not be checked is a finding instead.
func checkSubscriptions(ctx context.Context, s *nodeset.Set, r *Report, i int, channel string) error {
	if w, ok := s.Voters[i].Dialer().(*sentinel.Watch); ok {
		if refused, err := w.CheckSubscribe(); refused {
			r.add(Warning, "SUBSCRIBE is refused by a sentinel, so a failover may be noticed a second later", sentinel.RightsAdvice+diag.OrAdd("+subscribe "+diag.SentinelChannelRule))
		} else if err != nil {
			r.addUnchecked(ctx, "the user's rights on a sentinel", err)
		}
	}

	subscriptions, ok := s.Voters[i].Dialer().(backend.Listener)
	if !ok || ctx.Err() != nil {
		return ctx.Err()
	}
	subscription, err := subscriptions.Listen(ctx, channel, s.Timeout)
	if err == nil {
		subscription.Close()
		return nil
	}

	err = diag.Explain(err)
	if !diag.LacksRight(err) {
		return err
	}
	_, do := diag.Advice(err, diag.RightsAdvice)
	r.add(Warning, "SUBSCRIBE is refused, so waiters are not woken and have to poll", do)
	return nil
}

const noReplica = "it has no replica in sync, so it refuses to grant locks"

// addWritesRefused adds a Problem for a server that currently refuses writes from all users, unless r already has one.
func (r *Report) addWritesRefused(why string, err error) {
	const begins = "it grants no locks now: "
	// The script, the test write and checkReplicas may all find the same cause.
	if slices.ContainsFunc(r.Findings, func(f Finding) bool {
		sameCause := f.What == noReplica && strings.HasPrefix(why, "NOREPLICAS")
		return strings.HasPrefix(f.What, begins) || sameCause
	}) {
		return
	}

	_, do := diag.Advice(err, "see the server's log")
	r.add(Problem, begins+why, do)
}

// checkHosts reports nodes on the same machine, which can fail together.
func checkHosts(s *nodeset.Set, reports []Report) {
	first := make(map[string]int)
	for i, v := range s.Voters {
		d, ok := v.Dialer().(*redisconn.Dialer)
		if !ok { // only a plain server has a fixed host
			continue
		}

		host, _, err := net.SplitHostPort(d.Options.Addr)
		if d.Options.Network == "unix" || err != nil {
			host = "localhost"
		}

		j, seen := first[host]
		if !seen {
			first[host] = i
			continue
		}

		severity := Warning
		ip := net.ParseIP(host)
		isLoopback := ip != nil && ip.IsLoopback()
		if host == "localhost" || isLoopback {
			severity = Info // probably a local experiment
		}
		reports[i].add(severity, "it is on the same machine as "+s.Names[j]+": one failure takes both votes", "run each node on a machine of its own")
	}
}

// checkEviction warns about a server that may evict locks. It is for strict mode, which has no ledger to put them back.
func checkEviction(r *Report, f *backend.Facts, evicted int64, d *node.Deployment) {
	set := d.CacheAdvice() + "; or give the lock a server of its own and set maxmemory-policy noeviction there (a full server then refuses new locks); " +
		"a managed service has that setting in the parameter group (ElastiCache), the configuration (Memorystore), the advanced settings (Azure) or the database's page (Redis Cloud)"
	policy := cmp.Or(f.Policy, "not shown")

	switch {
	case f.Evicts():
		r.add(Warning, fmt.Sprintf("it may evict locks (maxmemory-policy %s), and does not vote for %v after each eviction of any key; %d keys so far",
			policy, d.Quarantine, evicted), set)
	case f.Policy != "noeviction":
		r.add(Warning, "it may evict locks as soon as a maxmemory is set (maxmemory-policy "+policy+")", set)
	}
}

// checkLedgerEviction warns about a server that may evict the ledger of cache mode.
func checkLedgerEviction(r *Report, f *backend.Facts, quarantine time.Duration) {
	if f.EvictsAnyKey() {
		r.add(Warning, fmt.Sprintf("it may evict the ledger or the seal (maxmemory-policy %s), and then does not vote for %v; jobs and crash pauses are refused",
			cmp.Or(f.Policy, "not shown"), quarantine), diag.VolatileAdvice)
	}
}
