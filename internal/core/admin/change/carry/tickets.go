package carry

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/scripts"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file finds the tickets that are still valid, so that a change which would end one can be refused.

// ticket is a possible ticket: a token that has a ticket record or, if the prefix is not empty, whose key outlasts the
// max TTL.
//
// A long lock of package redsync has to count as one. Its holder trusts the whole expiry, which the quarantine of the new
// list does not outlast, so a change would let a second holder in. A lease with a long TTL trusts only the max TTL, and a
// digit of its token exempts it (see token.MayBeTicket).
type ticket struct{ name, token string }

// maxTicketLife exceeds the lifetime of any ticket, even on a clock that was set back a little.
const maxTicketLife = 25 * time.Hour

func (inv *inventory) addTicket(t ticket, at site) { inv.tickets[t] = appendNew(inv.tickets[t], at) }

// guessesTickets reports whether a key without a ticket record may count as a ticket, by its TTL and its value. Under the
// empty prefix the keys are also the application's, whose values can look like tokens.
func guessesTickets(prefix string) bool { return prefix != "" }

// searchWithLocks returns a search that also reads the locks whose names match, and adds those that look like tickets.
// A single glob matches both the locks and their auxiliary keys, so that each server is scanned only once.
func (inv *inventory) searchWithLocks(match func(name string) bool) nodeset.Search {
	prefix := inv.set.Prefix
	return nodeset.Search{
		Glob: "*" + backend.GlobEscape(prefix) + "*",
		Peek: func(at site, key string) *backend.Evaluation {
			if name, ok := strings.CutPrefix(key, prefix); !ok || strings.HasPrefix(key, backend.OwnKeys) || !match(name) {
				return nil
			}
			return inv.peek(at)
		},
		Peeked: func(at site, key, value string) {
			if token.MayBeTicket(value) {
				inv.addTicket(ticket{key[len(prefix):], value}, at)
			}
		},
	}
}

var peekScript = scripts.Load("peek")

// peek returns the script that reads a key if its TTL exceeds the max TTL.
// After the max TTL was lowered, leases with the earlier one may exist while the site's quarantine runs. Their last
// renewal outlasts that quarantine, so the threshold is raised.
func (inv *inventory) peek(at site) *backend.Evaluation {
	least := max(inv.maxTTL, 2*inv.hellos[at].QuarantineTTL)
	return &backend.Evaluation{Script: peekScript, Args: []string{backend.Millis(least), backend.Millis(maxTicketLife)}, Outcome: backend.Text.Outcome}
}

// validTickets returns, by lock name, for how long a ticket can still be redeemed on a majority. Locks without such a
// ticket are omitted.
func (inv *inventory) validTickets(ctx context.Context, majority int) (map[string]time.Duration, error) {
	valid := make(map[string]time.Duration)
	for batch := range slices.Chunk(slices.Collect(maps.Keys(inv.tickets)), keyBatchSize/2) {
		// A ticket takes two reads on each site: the lock, and then the ticket's record.
		var sites []site
		var keys []string
		for _, t := range batch {
			key := inv.set.Prefix + t.name
			for _, at := range inv.tickets[t] {
				sites = append(sites, at, at)
				keys = append(keys, key, backend.TicketRecordKey(key, t.token))
			}
		}

		replies, err := ask(ctx, inv.set, sites, func(i int) backend.Call { return inspect.KeyCall(keys[i]) })
		if err != nil {
			return nil, err
		}

		for _, t := range batch {
			var shown []marker.TicketKeys
			for _, at := range inv.tickets[t] {
				shown = append(shown, marker.TicketKeys{Lock: inspect.StateIn(replies[0]), Record: inspect.StateIn(replies[1]), Replid: inv.hellos[at].Replid})
				replies = replies[2:]
			}
			if left := marker.TicketLeft(t.token, shown, majority); left > 0 {
				valid[t.name] = max(valid[t.name], left)
			}
		}
	}
	return valid, nil
}

// maxNamesShown is the maximum number of locks that an error names.
const maxNamesShown = 3

// ticketsError returns the error that refuses a change because of valid tickets.
func ticketsError(valid map[string]time.Duration, prefix string, now time.Time) error {
	names := slices.Sorted(maps.Keys(valid))
	var quoted []string
	for _, name := range names[:min(len(names), maxNamesShown)] {
		quoted = append(quoted, strconv.Quote(name))
	}
	list := strings.Join(quoted, ", ")
	if len(names) > maxNamesShown {
		list += fmt.Sprintf(" and %d more", len(names)-maxNamesShown)
	}

	// Round up, so that the tickets have expired at the time that the message names.
	left := slices.Max(slices.Collect(maps.Values(valid))).Truncate(time.Second) + time.Second
	until := fmt.Sprintf("until %s (%v from now)", now.Add(left).UTC().Format(time.RFC3339), left)
	ways := "with the old settings, or end %s there with " + diag.ForReader("Locker.Break", "redlock break") + ", or wait until then; then repeat"
	if guessesTickets(prefix) {
		ways += ". A lock that package redsync or Extend has made longer than the max TTL counts as a ticket: release it first"
	}

	if len(names) == 1 {
		return diag.Wrong("a ticket for the lock", list, "is valid "+until+", and nobody could redeem it after the change; redeem it "+fmt.Sprintf(ways, "it"))
	}
	return diag.Wrong(fmt.Sprintf("tickets for %d locks", len(names)), "("+list+")",
		"are valid, the last "+until+", and nobody could redeem them after the change; redeem them "+fmt.Sprintf(ways, "them"))
}
