package sweep

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// Recording is what a copy did that ran alone, from its start to its second hold.
type Recording struct {
	Lock        string
	Keys        []string // that are most likely the lock's own
	Requests    []Request
	First, Last time.Duration // lines of the first hold
	Next        time.Duration // the first line of the second hold; 0 if none came

	// FirstKey returns the index of the first word that names one of the program's keys, or 0.
	FirstKey func(wire.Command) int
}

// step is a request that names a key.
type step struct {
	Request
	form  form
	index int // in the requests to its server
}

// Find returns a place for each request that differs from the earlier ones of its operation, by itself or by the request
// before it. So a loop is tried once, and the second GET of GET, SET, GET is tried too.
func Find(r Recording) Plan {
	plan := Plan{Scripts: scriptsIn(r.Requests), keyless: make(map[Operation][]string), seen: make(map[string]bool)}
	requests := r.toBusiestServer()

	steps := make(map[Operation][]step)
	for i, request := range requests {
		operation := r.operationOf(request)
		if f, hasKey := r.formOf(request); hasKey {
			steps[operation] = append(steps[operation], step{request, f, i})
		} else {
			plan.addKeyless(operation, nameOf(request.Commands[0]))
		}
	}

	// The requests between two holds are more than the release: the next acquire follows it, and a renewal may precede
	// it.
	if r.Next != 0 {
		steps[Release] = withoutNextAcquire(steps[Release], steps[Acquire])
	}
	steps[Release] = withoutLastRenewal(steps[Release], steps[Renewal])

	for _, operation := range []Operation{Acquire, Renewal, Release} {
		r.addPlaces(&plan, operation, steps[operation], requests)
	}
	return plan
}

// addPlaces adds the places of one operation. requests are all that its server got.
func (r Recording) addPlaces(plan *Plan, operation Operation, steps []step, requests []Request) {
	var logged int64
	var previous, follows string // the request before: its id, and its name for the reader
	uses := make(map[string]int) // how many places have a command

	for _, s := range steps {
		// A new line in the work log separates two renewals, so the request has no predecessor in its own.
		if s.Logged != logged {
			previous = ""
			follows = ""
		}
		logged = s.Logged

		// A failed request has changed nothing, so a pause before it is the same as one before the next request.
		if s.Failed {
			continue
		}

		pair := string(operation) + previous + s.form.id()
		isNew := !plan.seen[pair]
		plan.seen[pair] = true
		previous = s.form.id()

		command := nameOf(s.form.head)
		if isNew {
			uses[command]++
			if uses[command] > 1 {
				command = fmt.Sprintf("%s #%d", command, uses[command])
			}

			// A Trap finds the request again by counting those of its form from the start of the copy.
			plan.places = append(plan.places, found{pair: pair, isOfLock: r.isOfLock(s.Request), Place: Place{
				Operation: operation, Due: max(0, s.At-r.First), command: command, follows: follows,
				form: s.form, nth: count(requests[:s.index], s.form) + 1, servers: r.serversWith(s.form), Server: s.Server,
				nthOfAnyScript: count(requests[:s.index], s.form.withAnyScript()) + 1, nthRepeat: countRepeats(requests[:s.index], s.form) + 1,
			}})
		}
		follows = command
	}
}

// toBusiestServer returns the requests to the server that got most of those with a key. A Redlock sends the same to all
// servers, and another lock may use just one.
func (r Recording) toBusiestServer() []Request {
	requests := slices.DeleteFunc(slices.Clone(r.Requests), func(q Request) bool { return r.Next != 0 && q.At > r.Next })

	// The acquire decides, since a slow server may get its part only after the work has begun.
	busiest := 0
	counts := make(map[int]int)
	for _, request := range requests {
		if request.At > r.First {
			break
		}
		if _, hasKey := r.formOf(request); hasKey {
			counts[request.Server]++
		}
		if counts[request.Server] > counts[busiest] {
			busiest = request.Server
		}
	}
	return slices.DeleteFunc(requests, func(q Request) bool { return q.Server != busiest })
}

func (r Recording) operationOf(request Request) Operation {
	switch {
	case request.At < r.First:
		return Acquire
	case request.At < r.Last:
		return Renewal
	}
	return Release
}

// formOf returns the form of the first command that names the lock, or else of the last that names any key.
func (r Recording) formOf(request Request) (f form, hasKey bool) {
	for _, c := range request.Commands {
		if firstKey := r.FirstKey(c); firstKey > 0 {
			f = formOf(c, firstKey, r.Lock)
			hasKey = true
		}
		if f.namesLock {
			break
		}
	}
	return f, hasKey
}

func (r Recording) isOfLock(request Request) bool {
	return slices.ContainsFunc(request.Commands, r.namesKey)
}

// serversWith returns how many servers got a request of the form f.
func (r Recording) serversWith(f form) int {
	servers := make(map[int]bool)
	for _, request := range r.Requests {
		if slices.ContainsFunc(request.Commands, f.matches) {
			servers[request.Server] = true
		}
	}
	return len(servers)
}

// count returns how many commands have a form.
func count(requests []Request, f form) (n int) {
	for _, request := range requests {
		n += countOf(request.Commands, f.matches)
	}
	return n
}

// countRepeats returns how many commands have done the same as a form's, without an error.
func countRepeats(requests []Request, f form) (n int) {
	for _, request := range requests {
		if !request.Failed {
			n += countOf(request.Commands, f.isRepeatedBy)
		}
	}
	return n
}

// scriptsIn returns the text of each script that was sent, once.
func scriptsIn(requests []Request) []string {
	scripts := make(map[string]bool)
	for _, request := range requests {
		for _, c := range request.Commands {
			switch name := strings.ToUpper(c[0]); {
			case len(c) < 3:
			case name == "EVAL", name == "EVAL_RO":
				scripts[c[1]] = true
			case name == "SCRIPT" && strings.EqualFold(c[1], "LOAD"):
				scripts[c[2]] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(scripts))
}

// withoutNextAcquire takes the requests between two holds, and removes those from the end that repeat the first acquire.
// The second acquire may be shorter, as when the first had to set something up.
func withoutNextAcquire(between, acquire []step) []step {
	for _, s := range slices.Backward(acquire) {
		last := len(between) - 1
		if last >= 0 && !s.Failed && between[last].form.id() == s.form.id() {
			between = between[:last]
		}
	}
	return between
}

// withoutLastRenewal removes the requests from the start of a release that were seen during the work, since a renewal or
// a check may follow the last line. The last request stays: a release may look just like a renewal.
func withoutLastRenewal(release, renewals []step) []step {
	for len(release) > 1 {
		id := release[0].form.id()
		if !slices.ContainsFunc(renewals, func(s step) bool { return s.form.id() == id }) {
			break
		}
		release = release[1:]
	}
	return release
}
