package carry

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file scans a list of nodes for the locks that have state to copy, and has the requests that need every site.

// A site is where keys are stored: a node, or a bucket of a Cluster.
type site = *node.Voter

// The number of locks read in one round. A job's history has a few kilobytes, and any other record a few bytes.
const (
	keyBatchSize = 2048
	jobBatchSize = 64
)

// kind describes one kind of record, and holds the locations of the records found, by lock name.
type kind struct {
	markerPrefix string // prepended to a lock's key
	batchSize    int
	names        map[string]*locations
}

// locations lists the sites that have a record of one lock.
type locations struct {
	found []site // sites of the old list
	stale []site // sites of the new list that have a record from earlier use
}

// locationsOf returns the entry for name, and creates it if necessary.
func (k *kind) locationsOf(name string) *locations {
	if k.names[name] == nil {
		k.names[name] = new(locations)
	}
	return k.names[name]
}

// inventory is the result of scanning a list of nodes.
type inventory struct {
	set    *nodeset.Set
	hellos map[site]*backend.Reply
	maxTTL time.Duration

	counters, jobs, crashes *kind
	tickets                 map[ticket][]site // tokens that may be tickets, and where they were found
}

func newInventory(set *nodeset.Set, hellos map[site]*backend.Reply, maxTTL time.Duration) *inventory {
	return &inventory{
		set: set, hellos: hellos, maxTTL: maxTTL, tickets: make(map[ticket][]site),
		counters: &kind{backend.FencePrefix, keyBatchSize, make(map[string]*locations)},
		jobs:     &kind{backend.RunPrefix, jobBatchSize, make(map[string]*locations)},
		crashes:  &kind{backend.CrashPrefix, keyBatchSize, make(map[string]*locations)},
	}
}

// walk finds the records of the locks whose names match, and their tickets if tickets is set.
func (inv *inventory) walk(ctx context.Context, tickets bool, match func(name string) bool) error {
	prefix := inv.set.Prefix
	kinds := map[string]*kind{
		backend.FencePrefix: inv.counters, backend.RunPrefix: inv.jobs, backend.HistoryPrefix: inv.jobs, backend.CrashPrefix: inv.crashes,
	}

	// A long lock of package redsync has no record, and shows only in the lock's own key. So does a ticket of 0.2.
	q := nodeset.Search{Glob: backend.OwnKeys + "*" + backend.GlobEscape(prefix) + "*"}
	if tickets && guessesTickets(prefix) {
		q = inv.searchWithLocks(match)
	}

	q.Found = func(at site, key string) error {
		// A record's key is its kind's prefix, the clients' prefix and the name. All kinds' prefixes are equally long.
		head := ""
		if strings.HasPrefix(key, backend.OwnKeys) {
			head = key[:min(len(key), len(backend.FencePrefix))]
		}
		name, ok := strings.CutPrefix(key[len(head):], prefix)

		switch k := kinds[head]; {
		case !ok: // the glob also matches keys of other prefixes
		case k != nil && match(name):
			s := k.locationsOf(name)
			s.found = appendNew(s.found, at)
		case tickets && head == backend.TicketRecordPrefix:
			// The key ends with name:token, and the name may contain colons.
			if i := strings.LastIndexByte(name, ':'); i > 0 && match(name[:i]) {
				inv.addTicket(ticket{name[:i], name[i+1:]}, at)
			}
		}
		return nil
	}

	return scan(ctx, inv.set, q)
}

// appendNew appends the sites that are not in list yet.
func appendNew(list []site, more ...site) []site {
	for _, at := range more {
		if !slices.Contains(list, at) {
			list = append(list, at)
		}
	}
	return list
}

// scan is [nodeset.Set.Scan], but returns an error if any node was not scanned completely.
func scan(ctx context.Context, set *nodeset.Set, q nodeset.Search) error {
	failed, err := set.Scan(ctx, q)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(failed, func(err error) bool { return err != nil }); i >= 0 {
		return nodeError(set, set.Names[i], backend.Keys.String(), failed[i])
	}
	return nil
}

// askHello returns the reply to a Hello from every site of set.
func askHello(ctx context.Context, set *nodeset.Set) (map[site]*backend.Reply, error) {
	replies, err := ask(ctx, set, set.SealSites, func(int) backend.Call { return set.About(backend.Hello) })
	hellos := make(map[site]*backend.Reply)
	for i, r := range replies {
		hellos[set.SealSites[i]] = r
	}
	return hellos, err
}

// ask sends callFor(i) to sites[i], and returns the replies regardless of the seals. Unanswered calls are retried. It
// returns an error if any call stays unanswered or gets an error reply. A write whose condition fails is no error.
func ask(ctx context.Context, set *nodeset.Set, sites []site, callFor func(i int) backend.Call) ([]*backend.Reply, error) {
	answers, err := set.AskWithRetries(ctx, sites, nil, func(a *node.Answer) bool { return a.Code == backend.None }, callFor)
	if err != nil {
		return nil, err
	}

	// An error reply says more than a timeout, so it is reported first.
	if i := slices.IndexFunc(answers, func(a node.Answer) bool { return a.Code == backend.Error }); i >= 0 {
		c := callFor(i)
		return nil, nodeError(set, sites[i].Config().Name, c.Name(), fmt.Errorf("at the key %.200q: %w", subjectOf(&c), answers[i].Err))
	}

	replies := make([]*backend.Reply, len(sites))
	for i, a := range answers {
		if a.Code == backend.None {
			c := callFor(i)
			return nil, nodeError(set, sites[i].Config().Name, c.Name(), a.Err)
		}
		replies[i] = a.Reply
	}
	return replies, nil
}

// subjectOf returns the key that a call of this package is about.
func subjectOf(c *backend.Call) string {
	if c.Op == backend.Eval {
		return c.Eval.Keys[min(1, len(c.Eval.Keys)-1)] // record.lua takes the lock first, and then the record
	}
	return c.SealKey
}

// nodeError returns the error for a failed node in an operation that needs all nodes.
func nodeError(set *nodeset.Set, name, op string, err error) error {
	n := len(set.Voters)
	return fmt.Errorf("redlock: tickets, fence counters, run records and crash markers need every node: %w",
		set.Missing(op, n, n-1, 1, set.Failed(nil, name, op, err)))
}
