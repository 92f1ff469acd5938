package chaos

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// This file adds the clients' requests to the story of a violation.

// Request is a [wire.Line] in the result. Its times are on the clock of the faults.
type Request struct {
	Client         string    `json:"client"`
	Nodes          []string  `json:"nodes"`
	Command        string    `json:"command,omitempty"` // "" for a push
	Reply          string    `json:"reply,omitempty"`
	Fate           wire.Fate `json:"fate"`
	Count          int       `json:"count"`
	Varies         bool      `json:"varies,omitempty"`
	AtMillis       int64     `json:"at_ms"`
	LastMillis     int64     `json:"last_ms"`
	SentMillis     int64     `json:"sent_ms,omitempty"`
	AnsweredMillis int64     `json:"answered_ms,omitempty"`
	ReceivedMillis int64     `json:"received_ms,omitempty"`

	IsFirstAfterPause bool `json:"first_after_pause,omitempty"`

	At time.Duration `json:"-"` // AtMillis, exactly
}

// addRequests gives each story its requests, or the reason why it has none.
func (r *run) addRequests(out *Result) {
	for i := range out.Violations {
		v := &out.Violations[i]
		if len(v.Story) == 0 {
			continue
		}

		r.placeFaults(v.Story)
		lines, isPartial := r.traffic.Excerpt(out.windowOf(&out.Judged.Violations[i], v.Story))
		for i := range lines {
			v.Requests = append(v.Requests, newRequest(&lines[i], out.NodeNames))
		}
		v.Nodes = out.NodeNames
		v.RequestsNote = r.noteOnRequests(len(lines) > 0, isPartial)
	}
}

// placeFaults prepares the faults of a scenario for being merged with requests.
func (r *run) placeFaults(story []Step) {
	if r.traffic == nil {
		return
	}

	// A fault's record names a client, but not which of its copies. Its time is rounded down to a millisecond, which
	// would put the fault before the request that set it off.
	for i := range story {
		if step := &story[i]; step.Fault {
			step.Client = r.copyAt(step.Client, step.From)
			step.From += time.Millisecond
		}
	}
}

// copyAt returns the newest copy of a client that had sent a request by a time.
func (r *run) copyAt(client string, at time.Duration) string {
	name := client
	for _, p := range r.clients.processes() {
		if strings.HasPrefix(p.name, client+"#") && r.traffic.SpokeBefore(p.name, at) {
			name = p.name
		}
	}
	return name
}

func newRequest(l *wire.Line, nodes []string) Request {
	q := Request{
		Client: l.Client, Command: l.Request, Reply: l.Reply, Fate: l.Fate, Count: l.Count, Varies: l.Varies, IsFirstAfterPause: l.IsFirstAfterPause,
		At: l.From, AtMillis: l.From.Milliseconds(), LastMillis: l.To.Milliseconds(),
		SentMillis: l.Sent.Milliseconds(), AnsweredMillis: l.Answered.Milliseconds(), ReceivedMillis: l.Received.Milliseconds(),
	}
	for _, server := range l.Servers {
		q.Nodes = append(q.Nodes, nodes[server])
	}
	return q
}

// noteOnRequests says what a story does not show, or returns "".
func (r *run) noteOnRequests(hasLines, isPartial bool) string {
	var notes []string
	switch {
	case r.c.bypassesProxies():
		notes = append(notes, "a program's requests to Sentinel groups or a Cluster cannot be seen")
	case r.traffic.HasUnreadable():
		notes = append(notes, "requests over TLS, or not in RESP, cannot be seen")
	case r.traffic == nil && r.c.Program != nil && !r.locksElsewhere:
		notes = append(notes, "requests are shown only in scenarios, where each copy has its own proxies")
	}

	switch {
	case !hasLines:
	case r.testbed.HasUserNodes:
		notes = append(notes, fmt.Sprintf("on your servers only command and key are shown, cut to %d characters", wire.KeyLength))
	default:
		notes = append(notes, fmt.Sprintf("values are cut to %d characters, keys to %d, requests and replies to %d", wire.ValueLength, wire.KeyLength, wire.TextLength))
	}
	if isPartial {
		notes = append(notes, "some requests are left out")
	}
	return strings.Join(notes, "; ")
}

// windowOf returns the part of the run whose requests explain a violation.
func (r *Result) windowOf(v *judge.Violation, story []Step) wire.Window {
	w := wire.Window{Lock: v.Name, End: endOfStory(v, Holds(r.History))}

	// The marks are in order of importance: faults before holds, and later ones first.
	var ofHolds []wire.Mark
	for _, step := range slices.Backward(story) {
		start := wire.Mark{At: step.From, Client: step.Client}
		if step.Fault {
			w.Marks = append(w.Marks, start, wire.Mark{At: step.To, Client: step.Client})
		} else {
			ofHolds = append(ofHolds, start)
		}
	}
	w.Marks = append(w.Marks, ofHolds...)
	return w
}
