package inspect

import (
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

var inspectScript = scripts.Load("inspect")

// State is what one node knows about a lock. Each list has at most its first thousand items.
type State struct {
	Type    string        // the result of TYPE
	TTL     time.Duration // see backend.PTTL
	Value   string        // a token, or a reservation for the first waiter; "" if the key is no string
	Label   string
	Readers []string // their tokens, sorted

	Queue      []backend.Waiter // the live entries, in order
	EntryInfos []string         // for each entry that has some, the backend.EntryInfo that expires last
	Unlisted   int              // entries beyond the first thousand, including expired ones that no script has removed yet
}

// Call returns the call that reads the State of the lock at key. routingKey selects the bucket on a Cluster; "" stands
// for key.
func Call(key, routingKey string) backend.Call {
	keys := []string{key, backend.LabelKey(key), backend.QueuePrefix + key, backend.EndsPrefix + key}
	return backend.Evaluation{Script: inspectScript, Keys: keys, Outcome: stateOutcome}.Call(routingKey)
}

// KeyCall is like Call, but reads no other key. So key need not be a lock, and the State's Label means nothing. A
// change of the nodes or settings reads records with it, such as those of tickets.
func KeyCall(key string) backend.Call {
	return backend.Evaluation{Script: inspectScript, Keys: []string{key, key}, Outcome: stateOutcome}.Call("")
}

// stateOutcome checks the shape of a reply of inspect.lua, so that StateIn can index it. The script lists the fields.
func stateOutcome(v backend.Value) backend.Code {
	const text, integer, list = backend.Text, backend.Integer, backend.List
	if v.IsListOf(text, integer, text, text, list, list, list, integer) && v.List[0].Text != "" {
		return backend.OK
	}
	return backend.None
}

// StateIn returns the State in the reply to a Call or a KeyCall, whose Code must be OK.
func StateIn(r *backend.Reply) *State {
	v := r.Result.List
	return &State{
		Type: v[0].Text, TTL: backend.PTTL(v[1].Integer), Value: v[2].Text, Label: v[3].Text, Readers: v[5].Texts(),
		Queue: waitersIn(v[4].List), EntryInfos: v[6].Texts(), Unlisted: int(v[7].Integer),
	}
}

// waitersIn reads a list of waiters, each followed by its number.
func waitersIn(pairs []backend.Value) (all []backend.Waiter) {
	for ; len(pairs) >= 2; pairs = pairs[2:] {
		if number, err := strconv.ParseInt(pairs[1].Text, 10, 64); err == nil && pairs[0].Text != "" {
			all = append(all, backend.Waiter{Who: pairs[0].Text, Number: number})
		}
	}
	return all
}
