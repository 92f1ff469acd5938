package report

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// This file lays out the sequence diagram of a story. Each event is a row of text with its own piece of the lifelines,
// so that the text wraps on a narrow screen.

// maxEvents bounds the events of one diagram. The last ones are drawn.
const maxEvents = 160

// Traffic is the requests of a Story, among its holds and faults.
type Traffic struct {
	Events  []Event  // in the order of time
	Servers []string // their names
	Notes   []string
}

// Event is a hold, a fault or a request in a Story.
type Event struct {
	When, Text string
	From, To   time.Duration // a request has no To
	Client     string        // may be "" for a fault
	Servers    []int         // indexes into Traffic.Servers
	Fault      bool
	Exchange   *Exchange // nil unless the event is a request
}

// Exchange is how a request and its reply travelled.
type Exchange struct {
	Request, Reply Passage
	Remark         string

	IsFirstAfterPause bool
}

// Passage is what became of a message. It is "" if there was none.
type Passage string

// The passages.
const (
	Delivered Passage = "delivered"
	Late      Passage = "late"
	Lost      Passage = "lost"
)

// percent is a place across a diagram.
type percent float64

func (p percent) String() string { return fmt.Sprintf("%.1f%%", float64(p)) }

type sequence struct {
	Lifelines []lifeline
	Rows      []sequenceRow
	More      int // events that are left out
}

type lifeline struct {
	Name, Tip string
	X         percent

	client string
	server int // -1 for a client
}

type sequenceRow struct {
	When, Text, Client, Remark string
	Class                      string // "request", "holds" or "fault"
	IsRight                    bool   // its client is to the right of the servers
	IsFirstAfterPause          bool
	X                          percent // of its client
	Holding, Faulty            []percent
	Arrows                     []arrow

	at time.Duration
}

type arrow struct {
	From, To        percent
	IsReply, IsLeft bool
	Passage         Passage
}

func (v *view) addTraffic(all []Traffic) {
	for i := range min(len(all), len(v.Stories)) {
		story := &v.Stories[i]
		for _, note := range all[i].Notes {
			story.Notes = append(story.Notes, clean(note, 1000))
		}
		story.Sequence = newSequence(&all[i])
		v.HasSequence = v.HasSequence || story.Sequence != nil
	}
}

// newSequence returns nil for a story without requests.
func newSequence(s *Traffic) *sequence {
	if !slices.ContainsFunc(s.Events, func(e Event) bool { return e.Exchange != nil }) {
		return nil
	}

	d := &sequence{More: max(0, len(s.Events)-maxEvents)}
	events := s.Events[d.More:]
	d.Lifelines = lifelinesOf(events, s.Servers)

	for i := range events {
		d.addRow(&events[i])
	}

	// A hold or a fault whose own row is left out may still last into the rows that are drawn.
	for i := range s.Events {
		d.addBars(&s.Events[i])
	}
	return d
}

// lifelinesOf puts the servers between the first client and the others, so that few arrows cross a client.
func lifelinesOf(events []Event, servers []string) []lifeline {
	var clients, middle []lifeline
	for i := range events {
		client := events[i].Client
		l := lifeline{Name: clean(client, 40), Tip: clean(client, 80), client: client, server: -1}
		if client != "" && !slices.Contains(clients, l) {
			clients = append(clients, l)
		}
	}
	slices.SortFunc(clients, func(a, b lifeline) int { return cmp.Compare(a.client, b.client) })

	for i, name := range servers[:min(len(servers), maxNodeLanes)] {
		middle = append(middle, lifeline{Name: fmt.Sprint("server ", i+1), Tip: clean(name, 80), server: i})
	}

	all := slices.Insert(clients, min(1, len(clients)), middle...)
	for i := range all {
		all[i].X = percent(100*i+50) / percent(len(all)) // the middle of its column
	}
	return all
}

// placesOf returns the lifelines of an event. client is 0 if it has none.
func (d *sequence) placesOf(e *Event) (client percent, servers []percent) {
	for _, l := range d.Lifelines {
		switch {
		case l.server < 0 && l.client == e.Client:
			client = l.X
		case l.server >= 0 && slices.Contains(e.Servers, l.server):
			servers = append(servers, l.X)
		}
	}
	return client, servers
}

func (d *sequence) addRow(e *Event) {
	client, servers := d.placesOf(e)
	row := sequenceRow{When: clean(e.When, 40), Text: clean(e.Text, 300), Class: "holds", X: client, IsRight: client > d.Lifelines[0].X, at: e.From}
	switch {
	case e.Exchange != nil:
		row.Class = "request"
		row.Client = clean(e.Client, 40)
		row.IsFirstAfterPause = e.Exchange.IsFirstAfterPause
		row.Remark = clean(e.Exchange.Remark, 200)
		for _, server := range servers {
			row.addArrow(arrow{From: client, To: server, Passage: e.Exchange.Request})
			row.addArrow(arrow{From: server, To: client, Passage: e.Exchange.Reply, IsReply: true})
		}
	case e.Fault:
		row.Class = "fault"
	}
	d.Rows = append(d.Rows, row)
}

func (r *sequenceRow) addArrow(a arrow) {
	if a.Passage == "" {
		return
	}

	a.IsLeft = a.To < a.From
	if a.Passage == Lost {
		// The arrow of a lost message stops short of its receiver, by at most half of its length.
		const shortfall = 6
		a.To += max(-shortfall, min(shortfall, (a.From-a.To)/2))
	}
	r.Arrows = append(r.Arrows, a)
}

// addBars marks the lifelines of a hold or a fault in the rows during which it lasts.
func (d *sequence) addBars(e *Event) {
	if e.Exchange != nil {
		return
	}
	client, places := d.placesOf(e)
	if len(places) == 0 && client != 0 {
		places = []percent{client}
	}

	for i := range d.Rows {
		switch row := &d.Rows[i]; {
		case row.at < e.From || row.at > e.To:
		case e.Fault:
			row.Faulty = append(row.Faulty, places...)
		default:
			row.Holding = append(row.Holding, places...)
		}
	}
}
