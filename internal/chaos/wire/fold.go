package wire

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// This file turns exchanges into the lines of an excerpt. A retry loop, or the same request to several servers, becomes
// one line.

const (
	// cutOffWithin is how shortly before the end of a story a request may stay unfinished without a fault.
	cutOffWithin = 100 * time.Millisecond
	// broadcastWithin is how far apart the same request may arrive at several servers to be one line.
	broadcastWithin = 250 * time.Millisecond
)

// blockingCommands let the server wait before it answers.
var blockingCommands = setOf("BLPOP BRPOP BLMPOP BLMOVE BRPOPLPUSH BZPOPMIN BZPOPMAX BZMPOP XREAD XREADGROUP WAIT WAITAOF")

// Fate is how far a request had come by the end of a story.
type Fate string

// The fates.
const (
	Answered    Fate = "answered"
	NotArrived  Fate = "not arrived"
	Unanswered  Fate = "no reply"
	NotReceived Fate = "reply not received"
)

// Line is a request with its reply and its repeats.
type Line struct {
	Client   string
	Servers  []int
	Request  string // of the last repeat; "" for a push
	Reply    string
	Fate     Fate
	From, To time.Duration // when the first and the last repeat arrived, or were sent if they did not
	Count    int           // at the server that got the most
	Varies   bool          // the repeats differ in an argument, such as a token

	IsFirstAfterPause bool // the client's first request for the lock after it woke

	// These times are 0 for any other message, however long it took, since that depends on the machine's load.
	Sent     time.Duration // of a request that the test held back
	Answered time.Duration // of a blocking command
	Received time.Duration // of a reply that the test held back

	first   *exchange
	reply   reply // empty if there was none in time
	segment int   // the number of marks before it
}

// slot is a request to a server, whatever its token.
type slot struct {
	server int
	form   string
}

// kind is what a request does and how it went.
type kind struct{ action, outcome, key string }

func (e *exchange) kind() kind { return kind{action: e.request.action, outcome: e.reply.outcome} }

// isDisturbed reports whether the request or its reply was held back, or never came.
func (l *Line) isDisturbed() bool { return l.Fate != Answered || l.Sent != 0 || l.Received != 0 }

// lineAt returns what had become of an exchange at the time end, or nil if it came later.
func (e *exchange) lineAt(end time.Duration) *Line {
	if e.sent > end {
		return nil
	}
	isUnderWay := e.sent > end-cutOffWithin
	if isUnderWay && e.received == 0 { // the end of the run has cut it off, not a fault
		return nil
	}

	// A step that was merely slow counts even if it came after the end, or a busy machine would seem to lose messages.
	isMissing := func(at time.Duration, hadToWait bool) bool {
		stillWaits := hadToWait && at > end
		return at == 0 || stillWaits
	}
	blocks := blockingCommands[e.request.name]

	l := &Line{Servers: []int{e.server}, Request: e.request.text, Fate: NotArrived, From: e.sent, To: e.sent, Count: e.count, first: e}
	if isMissing(e.arrived, e.wasRequestHeld) {
		return l
	}

	l.Fate = Unanswered
	l.From, l.To = e.arrived, e.arrived
	if e.wasRequestHeld {
		l.Sent = e.sent
	}
	if isMissing(e.answered, blocks) {
		return l
	}

	l.Fate = NotReceived
	l.Reply = e.reply.text
	l.reply = e.reply
	if blocks {
		l.Answered = e.answered
	}
	if isMissing(e.received, e.wasReplyHeld) {
		return l
	}

	l.Fate = Answered
	if e.wasReplyHeld {
		l.Received = e.received
	}
	return l
}

// isLike reports whether two lines differ only in server, time and tokens.
func (l *Line) isLike(o *Line) bool {
	isSame := l.first.request.form == o.first.request.form && l.reply == o.reply && l.Fate == o.Fate
	isAsLate := (l.Sent-o.Sent).Abs() < broadcastWithin && (l.Received-o.Received).Abs() < broadcastWithin
	isAsMarked := l.isDisturbed() == o.isDisturbed() && l.IsFirstAfterPause == o.IsFirstAfterPause
	return isSame && isAsLate && isAsMarked
}

// arguments returns the request without its command, by which alone an EVALSHA differs from its EVAL.
func (l *Line) arguments() string {
	_, arguments, _ := strings.Cut(l.Request, " ")
	return arguments
}

// foldRepeats joins the repeats at each server, also those of a cycle. A repeat begins a new line after a mark, after
// another reply, and after a request that is no part of a cycle, since the order matters there.
func foldRepeats(lines []*Line) (folded []*Line) {
	type place struct {
		kind
		server, segment int
	}
	placeOf := func(l *Line) place { return place{l.first.kind(), l.first.server, l.segment} }
	counts := make(map[place]int)
	for _, l := range lines {
		counts[placeOf(l)] += l.Count
	}

	open := make(map[int]map[string]*Line) // by server and form
	for _, l := range lines {
		server := l.first.server
		form := l.first.request.form
		if open[server] == nil || counts[placeOf(l)] == 1 { // a request that comes only once is no part of a cycle
			open[server] = make(map[string]*Line)
		}

		run := open[server][form]
		if run == nil || run.segment != l.segment || !run.isLike(l) {
			open[server][form] = l
			folded = append(folded, l)
			continue
		}

		run.Count += l.Count
		run.Varies = run.Varies || run.arguments() != l.arguments()
		run.Request = l.Request
		run.To = l.To
		run.Answered = l.Answered
	}
	return folded
}

// foldServers joins the lines of one request to several servers.
func foldServers(lines []*Line) (folded []*Line) {
	const lookBack = 100 // keeps the search from becoming quadratic
	for _, l := range lines {
		recent := folded[max(0, len(folded)-lookBack):]
		i := slices.IndexFunc(recent, l.isBroadcastOf)
		if i < 0 {
			folded = append(folded, l)
			continue
		}

		same := recent[i]
		same.Servers = append(same.Servers, l.first.server)
		slices.Sort(same.Servers)
		same.To = max(same.To, l.To)
		same.Count = max(same.Count, l.Count)
	}
	return folded
}

// isBeside reports whether l went to another server than o, at about the same time.
func (l *Line) isBeside(o *Line) bool {
	isAtOnce := (l.From-o.From).Abs() < broadcastWithin && (l.To-o.To).Abs() < broadcastWithin
	return isAtOnce && !slices.Contains(o.Servers, l.first.server)
}

func (l *Line) isBroadcastOf(o *Line) bool {
	if !l.isBeside(o) || !l.isLike(o) {
		return false
	}

	// Lines with varying tokens show only their last repeat, which need not be the same on all servers.
	bothVary := l.Varies && o.Varies
	return bothVary || l.Request == o.Request
}

func byTime(a, b *Line) int { return cmp.Compare(a.From, b.From) }
