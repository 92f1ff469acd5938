package inspect

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
)

// Call asks a node for all that it knows of a lock.
func Call(key, spot string) backend.Call {
	return backend.Call{
		Op: backend.Inspect, Key: key, Spot: spot, LabelKey: backend.LabelKey(key), WakeKey: backend.WakePrefix + key,
		Queue: backend.Queue{QueueKey: backend.QueuePrefix + key, EndsKey: backend.EndsPrefix + key},
	}
}

// Waiter is a process that waits for a name.
type Waiter struct {
	Process string
	Since   time.Time
}

// Waiters is who waits, by what the nodes say. Each waits at one node at a time, and may be
// on the list of another one yet.
func Waiters(answers []node.Answer) (all []Waiter) {
	at := make(map[string]int)
	for i := range answers {
		if answers[i].Code != backend.OK {
			continue
		}
		for _, w := range answers[i].Reply.Waiting {
			who, since := strings.TrimPrefix(w.Who, backend.ChannelPrefix), time.UnixMicro(w.Ticket)
			if k, ok := at[who]; !ok {
				at[who] = len(all)
				all = append(all, Waiter{who, since})
			} else if since.Before(all[k].Since) {
				all[k].Since = since
			}
		}
	}
	slices.SortFunc(all, func(a, b Waiter) int {
		return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Process, b.Process))
	})
	return all
}

// Queue is who queues, by what the nodes say: those that a majority of them has,
// by ticket. What begins every entry is left out.
func Queue(answers []node.Answer, need int) (all []string) {
	type entry struct {
		who    string
		ticket int64
	}
	seen := make(map[entry]int)
	var order []entry
	for i := range answers {
		if answers[i].Code != backend.OK {
			continue
		}
		for _, q := range answers[i].Reply.Queue {
			e := entry{q.Who, q.Ticket}
			if seen[e]++; seen[e] == need {
				order = append(order, e)
			}
		}
	}
	slices.SortFunc(order, func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.ticket, b.ticket), strings.Compare(a.who, b.who))
	})
	for _, e := range order {
		all = append(all, strings.TrimPrefix(e.who, backend.ChannelPrefix))
	}
	return all
}
