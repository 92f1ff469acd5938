package redlock

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file is what operators do with names: see who has them, and break a lock.

// Status says who holds a name and who waits for it, as the nodes show it.
type Status struct {
	Name string
	// Known says that a majority of the nodes answered, without those that have
	// no key and are in quarantine: they may have forgotten it.
	Known bool
	// Held says that one token stands on a majority of the nodes, or several do that
	// share the name.
	Held bool
	// Token, Label and TTL are of the holder: TTL is how long a majority of
	// the nodes keeps it at least, if it is not renewed. Without a holder
	// they are zero.
	Token, Label string
	TTL          time.Duration
	// Shared are the tokens of those who have the name by AcquireShared, sorted, of
	// whom each stands on a majority of the nodes; nil where none does. Token is ""
	// then.
	Shared []string
	// Queue is who stands in the queue of [WithFair] on a majority of the nodes, the
	// first one first: an identity of the process, a number, and the label. At most
	// 1 000.
	Queue []string
	// Since is when the holder's process got the name, by its own clock, and of several readers the
	// first; zero where the token does not say so, as those of other libraries and of earlier versions.
	Since time.Time
	// Waiting are the processes that wait for the name, who has waited for longest first. Those of
	// [WithFair] are in Queue.
	Waiting []Waiting
	Nodes   []NodeStatus // in the order of the Locker's nodes
}

// NodeStatus says who holds a name on one node.
type NodeStatus struct {
	Node  string
	Token string // "" = free
	Label string
	// TTL of the key; below zero for a key without one, which no holder of
	// this lock would leave.
	TTL time.Duration
	// Type of what stands there: "none", "string", or another type's name,
	// which is no lock, unless Shared has somebody.
	Type string
	// Shared are the tokens of those who share the name here, sorted.
	Shared []string
	// Reserved is for whom of the queue a release keeps the name, which nobody
	// holds then.
	Reserved    string
	Quarantined bool
	Err         error // why it did not answer
}

// Inspect asks every node who holds name and who waits for it. It decides nothing: what it reports may
// be over by the time it returns. The error is that of ctx, [ErrClosed], or of a bad name; nodes that
// do not answer are in the Status. Names that calls lock with [WithBucket] are seen by a Locker that
// was made with it.
func (l *Locker) Inspect(ctx context.Context, name string) (Status, error) {
	s := Status{Name: name}
	if err := l.checkName(name); err != nil {
		return s, err
	}
	key := l.settings.prefix + name
	spot := l.nodes.Spot(name, l.settings.lock.bucket)
	answers, err := l.nodes.Ask(ctx, nil, func(int) backend.Call {
		return inspect.Call(key, spot)
	})
	if err != nil {
		return s, err
	}
	at := make([]*node.Voter, len(l.nodes.Voters))
	for i, v := range l.nodes.Voters {
		at[i] = v.Of(spot)
	}
	return l.statusOf(name, answers, at), nil
}

// nthLongest is the n-th longest of some times: what n of them reach.
func nthLongest(times []time.Duration, n int) time.Duration {
	slices.Sort(times)
	return times[len(times)-n]
}

// Waiting is a process that waits for a name.
type Waiting struct {
	Process string    // what tells it from others; it changes with every start
	Since   time.Time // by the clock of the node at which it waits
}

// statusOf is how a name stands, by the answers of the voters, of which at are those that
// have its keys.
func (l *Locker) statusOf(name string, answers []node.Answer, at []*node.Voter) Status {
	s := Status{Name: name}
	need, known := l.nodes.Majority, 0
	ttls := make(map[string][]time.Duration)
	shared := make(map[string][]time.Duration)
	labels := make(map[string]string)
	for i := range answers {
		a := &answers[i]
		ns := NodeStatus{Node: l.nodes.Names[i], Err: a.Err}
		abstains := at[i].Quarantined()
		if a.Code == backend.OK {
			if !abstains || a.Reply.Value != "" || len(a.Reply.Values) > 0 {
				known++ // a node that may have forgotten says nothing by having no key
			}
			ns.Token, ns.Label, ns.TTL, ns.Type = a.Reply.Value, a.Reply.Label, a.Reply.TTL, a.Reply.Type
			if who, kept := strings.CutPrefix(ns.Token, backend.Reserved); kept {
				ns.Token, ns.Reserved = "", strings.TrimPrefix(who, backend.ChannelPrefix)
			}
			ns.Shared = a.Reply.Values
			for _, id := range ns.Shared {
				shared[id] = append(shared[id], ns.TTL)
			}
			if ns.Token != "" {
				ttls[ns.Token] = append(ttls[ns.Token], ns.TTL)
				labels[ns.Token] = ns.Label
			}
		}
		ns.Quarantined = abstains
		s.Nodes = append(s.Nodes, ns)
	}
	s.Known, s.Queue = known >= need, inspect.Queue(answers, need)
	for _, w := range inspect.Waiters(answers) {
		s.Waiting = append(s.Waiting, Waiting(w))
	}
	for id, left := range ttls {
		if len(left) >= need {
			s.Held, s.Token, s.Label, s.TTL, s.Since = true, id, labels[id], nthLongest(left, need), token.Since(id)
		}
	}
	for id, left := range shared {
		if len(left) >= need {
			s.Held, s.Shared, s.TTL = true, append(s.Shared, id), max(s.TTL, nthLongest(left, need))
			if at := token.Since(id); s.Since.IsZero() || at.Before(s.Since) {
				s.Since = at
			}
		}
	}
	slices.Sort(s.Shared)
	return s
}

// Held lists all names that somebody holds, and says of each what [Locker.Inspect] does; they come
// sorted. In pattern * stands for any text, ? for one character, and a backslash before either for
// itself; "" is "*". With WithKeyPrefix("") any key may be a lock, so the pattern has to begin with
// what the names begin with.
//
// It reads every node's keys page by page (SCAN), and rests after each for as long as it took,
// so a busy server is asked less. What changes meanwhile may be seen or not. A name that stands on a
// minority of the nodes is held by nobody, and left out.
//
// Nodes that do not answer are passed over. Where no majority is left the error is a
// *[QuorumError] with the pattern as the name.
func (l *Locker) Held(ctx context.Context, pattern string) ([]Status, error) {
	if len(pattern) > maxName || !printable(pattern) {
		return nil, &ConfigError{"pattern", strconv.Quote(pattern[:min(len(pattern), 32)]), "must be at most " + strconv.Itoa(maxName) + " bytes of UTF-8 without control characters"}
	}
	var held []Status
	err := inspect.Names(ctx, l.nodes, pattern, func(name string, answers []node.Answer, at []*node.Voter) {
		if s := l.statusOf(name, answers, at); s.Held && l.checkName(name) == nil {
			held = append(held, s)
		}
	})
	if err != nil {
		return nil, err
	}
	return held, nil
}

// Break frees name from the holder whose token is given, and from no other. The holder's renewals do
// not bring it back: its Lease is lost (LostBroken) with the next one, and one without renewal lasts
// until its TTL is over. For a hundredth of the TTL after the last renewal its process may yet hand it
// to another caller there. To break a name that is locked with [WithBucket], make the Locker with that
// option.
//
// Nil: that holder does not hold the name any more, on a majority. A
// *[QuorumError]: another holder has it (Is ErrHeld), or no majority answered
// (Is ErrNoQuorum).
func (l *Locker) Break(ctx context.Context, name, token string) error {
	if err := l.checkName(name); err != nil {
		return err
	}
	if token == "" || len(token) > maxName {
		return &ConfigError{"token", "", "must be the holder's; Inspect shows it"}
	}
	key := l.settings.prefix + name
	l.lines.Broken(name, token)
	answers, err := l.nodes.Ask(ctx, nil, func(int) backend.Call {
		return backend.Call{
			Op: backend.Break, Key: key, Spot: l.settings.lock.bucket, Token: token, MarkKey: backend.MarkKey(key, token), LabelKey: backend.LabelKey(key), TTL: l.settings.maxTTL,
		}
	})
	if err != nil {
		return err
	}
	e := &QuorumError{Name: name, N: len(l.nodes.Voters), Need: l.nodes.Majority}
	var all *multierror.Error
	for i := range answers {
		switch a := &answers[i]; a.Code {
		case backend.Deleted, backend.Gone:
			e.Granted++
		case backend.Other:
			e.Held++
		default:
			e.Failed++
			all = appendNode(all, l.nodes.Names[i], "break", a.Err)
		}
	}
	if e.Granted >= e.Need {
		return nil
	}
	e.Nodes = all
	return e
}
