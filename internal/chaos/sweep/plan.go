package sweep

import (
	"fmt"
	"slices"
)

// Plan is the places of a program.
type Plan struct {
	Scripts []string // the texts of those that the copy has sent

	places  []found                // before each request, in the order of the recording
	keyless map[Operation][]string // the commands that name no key
	seen    map[string]bool        // the pairs of successive requests
}

// found is a place, and the pair of requests that has made it one.
type found struct {
	Place
	pair     string
	isOfLock bool // the request names one of the lock's own keys
}

func (p *Plan) addKeyless(operation Operation, command string) {
	if !slices.Contains(p.keyless[operation], command) {
		p.keyless[operation] = append(p.keyless[operation], command)
	}
}

// Operations returns those that have a place, in the order of a hold.
func (p *Plan) Operations() (operations []Operation) {
	for _, f := range p.places {
		if !slices.Contains(operations, f.Operation) {
			operations = append(operations, f.Operation)
		}
	}
	return operations
}

// AddTakeover adds the requests that only an acquire after a holder's crash has. A lock that keeps its expiry in the
// value has its races there.
func (p *Plan) AddTakeover(afterCrash Plan) {
	p.Scripts = append(p.Scripts, afterCrash.Scripts...)
	for _, f := range afterCrash.places {
		if f.Operation == Acquire && !p.seen[f.pair] {
			f.AfterCrash = true
			p.places = append(p.places, f)
		}
	}
}

// Choose returns the places of an operation at the given moments, for at most so many of its requests. The coverage has
// what is left out.
func (p *Plan) Choose(operation Operation, moments []Moment, most int) (places []Place, c Coverage) {
	c = Coverage{Tried: []string{}, LeftOut: []Omission{}}
	for _, command := range p.keyless[operation] {
		c.LeaveOut(command, "no key of the lock is named")
	}

	requests, isChosen := p.requestsOf(operation, most)
	for _, moment := range moments {
		// A pause within the work belongs to no request, so one place is enough.
		if moment == InWork && len(requests) > 0 {
			places = append(places, Place{Operation: operation, Moment: InWork})
			continue
		}

		for i, place := range requests {
			place.Moment = moment
			if isChosen[i] {
				places = append(places, place)
			} else {
				c.LeaveOut(place.String(), fmt.Sprintf("past the limit of %d requests", most))
			}
		}
	}
	return places, c
}

// requestsOf returns the requests of an operation in their order, and chooses at most so many. The limit first cuts off
// the program's other traffic, and then the repeats, of which interleaving threads make many.
func (p *Plan) requestsOf(operation Operation, most int) (requests []Place, isChosen map[int]bool) {
	var ofLock, others, repeats []int
	for _, f := range p.places {
		switch i := len(requests); {
		case f.Operation != operation:
			continue
		case !f.isOfLock:
			others = append(others, i)
		case slices.ContainsFunc(ofLock, func(earlier int) bool { return requests[earlier].form.id() == f.form.id() }):
			repeats = append(repeats, i)
		default:
			ofLock = append(ofLock, i)
		}
		requests = append(requests, f.Place)
	}

	isChosen = make(map[int]bool)
	for rank, i := range slices.Concat(ofLock, repeats, others) {
		isChosen[i] = rank < most
	}
	return requests, isChosen
}
