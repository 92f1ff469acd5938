package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/chaos/report"
	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// This file words the story of a violation that chaos has found, for the terminal and for the HTML report. A story
// lists the holds, the faults and the clients' requests to Redis in the order of time.

type chaosStory struct {
	report.Story
	report.Traffic
}

func newStory(title string, v chaos.Violation, command string) chaosStory {
	s := chaosStory{report.Story{Title: title, Command: command}, report.Traffic{Servers: v.Nodes}}
	for _, step := range v.Story {
		s.Steps = append(s.Steps, report.Step{When: step.When, Text: step.Text, Fault: step.Fault})
		s.Events = append(s.Events, report.Event{
			When: step.When, Text: step.Text, Fault: step.Fault, From: step.From, To: step.To, Client: step.Client, Servers: step.Nodes,
		})
	}

	for i := range v.Requests {
		s.Events = append(s.Events, requestEvent(&v.Requests[i], v.Nodes))
	}
	slices.SortStableFunc(s.Events, func(a, b report.Event) int { return cmp.Compare(a.From, b.From) })

	// Requests name their servers by number, so add a legend.
	if len(v.Requests) > 0 && len(v.Nodes) > 1 {
		var numbered []string
		for i, name := range v.Nodes {
			numbered = append(numbered, fmt.Sprintf("%d=%s", i+1, name))
		}
		s.Notes = append(s.Notes, "servers: "+strings.Join(numbered, ", "))
	}
	if v.RequestsNote != "" {
		s.Notes = append(s.Notes, strings.Split(v.RequestsNote, "; ")...)
	}
	return s
}

// storyTime formats a time of a run.
func storyTime(millis int64) string { return fmt.Sprintf("%.2f s", float64(millis)/1000) }

// requestEvent describes a request and its reply. q may stand for several alike, at different times or to several
// servers.
func requestEvent(q *chaos.Request, nodes []string) report.Event {
	e := report.Event{When: fmt.Sprintf("%.2f s", q.At.Seconds()), From: q.At, Client: q.Client}
	if q.Count > 1 && q.LastMillis > q.AtMillis {
		e.When = strings.TrimSuffix(e.When, "s") + "to " + storyTime(q.LastMillis)
	}

	var numbers []string
	for _, name := range q.Nodes {
		server := slices.Index(nodes, name)
		e.Servers = append(e.Servers, server)
		numbers = append(numbers, strconv.Itoa(server+1))
	}

	remarks := remarksOn(q)
	switch {
	case len(nodes) == 1: // the only server needs no mention
	case len(numbers) == len(nodes):
		remarks = append(remarks, "all servers")
	case len(numbers) == 1:
		remarks = append(remarks, "server "+numbers[0])
	default:
		remarks = append(remarks, "servers "+strings.Join(numbers, ","))
	}

	e.Exchange = &report.Exchange{Remark: strings.Join(remarks, "; "), IsFirstAfterPause: q.IsFirstAfterPause}
	e.Exchange.Request, e.Exchange.Reply = passagesOf(q)
	switch {
	case q.Command == "": // a push from the server, which has no request
		e.Text = "is sent " + q.Reply
	case q.Reply == "":
		e.Text = q.Command
	default:
		e.Text = q.Command + " → " + q.Reply
	}
	return e
}

// remarksOn says whether a request followed a pause, how often it was repeated, and how faults delayed or dropped it.
func remarksOn(q *chaos.Request) (remarks []string) {
	if q.IsFirstAfterPause {
		remarks = append(remarks, "first request after the pause")
	}
	switch {
	case q.Varies:
		remarks = append(remarks, fmt.Sprintf("%d times, values vary", q.Count))
	case q.Count > 1:
		remarks = append(remarks, fmt.Sprintf("%d times", q.Count))
	}
	if q.SentMillis != 0 {
		remarks = append(remarks, "held back: sent at "+storyTime(q.SentMillis))
	}
	if q.AnsweredMillis != 0 {
		remarks = append(remarks, "answered at "+storyTime(q.AnsweredMillis))
	}
	if q.ReceivedMillis != 0 {
		remarks = append(remarks, "late reply: delivered at "+storyTime(q.ReceivedMillis))
	}
	if words := fateWords[q.Fate]; words != "" {
		remarks = append(remarks, words)
	}
	return remarks
}

var fateWords = map[wire.Fate]string{
	wire.NotArrived: "did not reach the server", wire.Unanswered: "no reply", wire.NotReceived: "the reply did not reach the client",
}

// passagesOf says whether the request and its reply were delivered, late or lost. One that never existed is zero.
func passagesOf(q *chaos.Request) (request, reply report.Passage) {
	switch {
	case q.Command == "": // a push has no request
	case q.Fate == wire.NotArrived:
		request = report.Lost
	case q.SentMillis != 0:
		request = report.Late
	default:
		request = report.Delivered
	}

	switch {
	case q.Fate == wire.NotReceived:
		reply = report.Lost
	case q.ReceivedMillis != 0:
		reply = report.Late
	case q.Fate == wire.Answered:
		reply = report.Delivered
	}
	return request, reply
}

// storyLines formats a story for the terminal. Requests are indented, so that holds and faults stand out.
func storyLines(s *chaosStory, width int) []string {
	timeWidth := 0
	for _, e := range s.Events {
		timeWidth = max(timeWidth, len(e.When))
	}

	lines := wrap("", s.Title, width)
	for _, e := range s.Events {
		lead := fmt.Sprintf("  %-*s  ", timeWidth, e.When)
		if e.Exchange == nil {
			lines = append(lines, wrap(lead, e.Text, width)...)
			continue
		}

		lead += "  " + e.Client + " "
		lines = append(lines, wrap(lead, e.Text, width)...)

		// The remark joins the last line if it fits there whole.
		remark := "(" + e.Exchange.Remark + ")"
		last := &lines[len(lines)-1]
		switch {
		case e.Exchange.Remark == "":
		case textWidth(*last+" "+remark) <= width:
			*last += " " + remark
		default:
			lines = append(lines, wrap(strings.Repeat(" ", len(lead)), remark, width)...)
		}
	}

	for _, note := range s.Notes {
		lines = append(lines, wrap("  ", note, width)...)
	}
	if s.Command != "" {
		lines = append(lines, "  to run it again: "+s.Command)
	}
	return lines
}
