package trust

import (
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file lets one client's probe confirm a master for all clients of its address. A confirmation needs only that some
// new connection to the address has reached this process (confirmation.go). So the
// clients take turns to probe, and keep the result in the probe record on that server (scripts/probes.lua):
//
//  1. A client takes a turn, which the server dates by its clock.
//  2. It then probes the address.
//  3. If that has reached the same process, it reports its turn. The record keeps the latest such turn.
//  4. A client that reads the record dates that turn on its own clock (dateOf), and is confirmed from then on.
//
// A client that finds no recent turn stays unconfirmed, and has to probe by itself. test/model/shared.pml models the rule.

// A client whose name is stale goes on confirming an old master, which only another client's own probe can show. So the record
// counts only for a time after that probe. The time grows with the fleet, which so makes 20 such probes a second, or 200 while a
// replica is missing: that one may have been promoted.
const (
	ownProbePerLocker = 50 * time.Millisecond
	maxOwnProbeEvery  = 4 * time.Minute // the probe also renews the spare, which many servers close after 5 idle minutes

	doubtProbePerLocker = 5 * time.Millisecond
)

const (
	turnEvery = 250 * time.Millisecond // the least time between two turns, which bounds the probes of a whole fleet
	recordFor = time.Minute            // for how long the record outlasts its last change

	// promptRead is the longest round trip of a read that replaces the anchor. Its delay would age all later turns.
	promptRead = time.Second
)

// shared is this client's part in the probe record.
type shared struct {
	crowd    int           // see RecordCrowd
	probedID string        // the master that this client's own last probe has reached; "" if that has failed
	probedAt clock.Instant // when the last one began that has reached any

	anchor anchor
	turn   turn

	lastTurn   int64 // the time of this client's last turn, in µs of the server's TIME
	hadTurn    bool  // that was on this connection
	hasCompany bool  // another client has taken a turn lately
}

// beginConnection forgets what holds only for the server of the last connection. The company stays, since it follows a failover too.
func (s *shared) beginConnection() {
	s.anchor = anchor{}
	s.turn = turn{}
	s.hadTurn = false
}

// anchor is an earlier read of the record, which ties the server's clock to ours. The script leaves no turn in a series
// that is dated after its own run. So a turn of that series with a later time was taken after this read was sent.
type anchor struct {
	series int64 // 0 if there is no anchor
	time   int64 // the server's TIME in the reply, in µs
	sent   clock.Instant
}

// turn is this client's turn to probe, from the reply that grants it until its report is sent.
type turn struct {
	series, time int64         // time is 0 if the client has no turn
	granted      clock.Instant // when the reply came
	hasSucceeded bool          // a probe that began since then has reached the server
}

// record is the reply of probes.lua. The times are in µs of the server's TIME.
type record struct {
	now, series, reached, lastTurn int64
	grantsTurn                     bool
}

// RecordCrowd records how many Lockers use the node, or 0 if their handshakes are no burden to its server.
func (n *State) RecordCrowd(lockers int) { n.shared.crowd = lockers }

// mayShare reports whether the probes of other clients may confirm the server. They never overrule this client's own, which
// may have seen a move. Only an address has any.
func (n *State) mayShare() bool {
	s := &n.shared
	isOwnResult := s.probedID == n.runID() //mutant:OverruledProbe n.config.Kind == Address
	return s.crowd > 0 && n.runID() != "" && isOwnResult && !n.settings.IsTestMode()
}

// recordLimit returns the latest time as of which the record may confirm the server: a span after a time at which this client has
// itself seen no sign of a failover.
func (n *State) recordLimit() (from clock.Instant, span time.Duration) {
	s := &n.shared
	span = min(clock.Of(int64(s.crowd), ownProbePerLocker), maxOwnProbeEvery)
	//mutant:NeverOwnProbe return s.probedAt, time.Hour
	heardAt, isMissing := n.replicas.missingSince()

	// Votes up to DeposedFor after the replica was heard are covered by its quarantine.
	const covered = DeposedFor - ConfirmationTTL
	doubtSpan := clock.Of(int64(s.crowd), doubtProbePerLocker)
	switch coveredFor := heardAt.Mono + covered - s.probedAt.Mono; {
	case !isMissing || coveredFor >= span: //mutant:RecordWithoutReplica isMissing || !isMissing
		return s.probedAt, span
	case coveredFor > doubtSpan:
		return heardAt, covered
	}
	return s.probedAt, min(doubtSpan, span)
}

// datedWithRecord returns the date of c, or a later one as of which the same process is confirmed. Own probes and others' overlap.
func (n *State) datedWithRecord(c Confirmation) clock.Instant {
	if c.ID == n.confirmed.ID && c.AsOf.Mono < n.confirmed.AsOf.Mono {
		return n.confirmed.AsOf
	}
	return c.AsOf
}

// recordKey returns the key of the probe record. Another address of the same server may not move with this one.
func (n *State) recordKey() string {
	return n.settings.ProbesKey + "address@" + n.config.Name //mutant:AnyAddress n.settings.ProbesKey
}

// BeginRecord returns the call that reads the probe record. It also reports a turn that has succeeded, or else asks for a turn
// if the client has none. Its reply belongs into [Batch.Record].
func (n *State) BeginRecord() backend.Call {
	pause, series, reported := "", "", "0"
	switch t := n.shared.turn; {
	case t.hasSucceeded:
		series = strconv.FormatInt(t.series, 10)
		reported = strconv.FormatInt(t.time, 10)
		n.shared.turn = turn{}
	case t.time == 0:
		pause = backend.Millis(turnEvery)
	}

	args := []string{n.runID(), backend.Millis(recordFor), pause, series, reported}
	return backend.Evaluation{Script: backend.ProbesScript, Keys: []string{n.recordKey()}, Args: args, Outcome: recordOutcome}.Call("")
}

func recordOutcome(v backend.Value) backend.Code {
	const number = backend.Integer
	if !v.IsListOf(number, number, number, number, number) {
		return backend.None
	}
	return backend.OK
}

func parseRecord(v backend.Value) record {
	f := v.List
	return record{now: f[0].Integer, series: f[1].Integer, reached: f[2].Integer, lastTurn: f[3].Integer, grantsTurn: f[4].Integer == 1}
}

// readRecord processes the reply to a call of BeginRecord that was sent at sent.
func (n *State) readRecord(reply *backend.Reply, sent, now clock.Instant) {
	s := &n.shared
	if reply.NoScript || reply.Code == backend.None {
		return // the transport asks again
	}
	if reply.Code != backend.OK || !n.mayShare() {
		s.hasCompany = false // as when the server refuses the key or all writes
		return
	}

	r := parseRecord(reply.Result)
	s.learnTurns(r, now)

	began, isDated := s.anchor.dateOf(r, sent)

	// An anchor is kept until it has dated a recent turn. Otherwise each read could be later than the turn that the next one finds.
	isRecent := r.now-r.reached <= (n.Slack() / 2).Microseconds()
	hasServed := isDated && isRecent && now.LongestSince(sent) <= promptRead
	if r.series != s.anchor.series || hasServed {
		s.anchor = anchor{series: r.series, time: r.now, sent: sent}
	}

	if !isDated {
		return
	}

	from, span := n.recordLimit()
	c := n.confirmed
	c.AsOf = clock.Earliest(began, from.Add(span)) //mutant:OverdueProbe clock.Earliest(began, from.Add(span+time.Hour))
	c.isFromRecord = true
	n.Confirm(c, Arrival{Now: now})
}

// dateOf returns an instant at or before the start of the probe that r shows as successful. r is the reply to a read that was
// sent at sent. It returns false if that probe may be older than the anchor.
func (a anchor) dateOf(r record, sent clock.Instant) (clock.Instant, bool) {
	isSameSeries := r.series == a.series //mutant:AnySeries a.series != 0
	if !isSameSeries || r.reached <= a.time {
		return clock.Instant{}, false
	}

	// Each date alone would be too late after one kind of step of the server's clock: the first if the clock has jumped
	// forward before the turn, and the second if it was set back afterwards.
	byAnchor := a.sent.Add(lessDrift(clock.Of(r.reached-a.time, time.Microsecond)))
	byAge := sent.Add(-clock.Of(r.now-r.reached, time.Microsecond))
	//mutant:ProbeByAge byAnchor = byAge
	//mutant:ProbeByAnchor byAge = byAnchor
	return clock.Earliest(byAnchor, byAge), true
}

// learnTurns records whether r grants a turn, and whether other clients take theirs.
func (s *shared) learnTurns(r record, now clock.Instant) {
	// The client's own turn says nothing about the others, until they have let the next one pass too.
	isOwn := r.lastTurn == s.lastTurn
	if !isOwn || r.grantsTurn {
		isRecent := r.now-r.lastTurn <= ConfirmationTTL.Microseconds()
		s.hasCompany = !isOwn && isRecent
	}

	if r.grantsTurn {
		s.turn = turn{series: r.series, time: r.now, granted: now}
		s.lastTurn = r.now
		s.hadTurn = true
	}
}

// learnProbe records that this client's probe, which began at began, has reached the master id. id is "" if it has failed.
func (n *State) learnProbe(id string, began clock.Instant) {
	s := &n.shared
	s.probedID = id
	if id != "" {
		s.probedAt = began
	}

	// A probe that began before the turn would be reported as newer than it is.
	isOfTurn := began.Mono >= s.turn.granted.Mono //mutant:EarlyProbe true
	if s.turn.time == 0 || !isOfTurn {
		return
	}

	if id != n.runID() {
		s.turn = turn{}
		return
	}
	s.turn.hasSucceeded = true
}

// Sharing describes the client's part in the probe record, by which the transport chooses between a read and a probe.
type Sharing struct {
	IsPossible bool // BeginRecord may be called
	HasCompany bool // other clients take turns, so that a read is likely to confirm the server
	HasAnchor  bool // the record has been read on this connection, so that the next read may confirm the server
	HadTurn    bool // the client has had a turn on this connection
	HasTurn    bool // the others wait for this client's probe
	HasReport  bool // that probe has succeeded, and BeginRecord reports it

	// The record confirms the server only as of at most OwnProbeWithin after OwnProbeFrom. A probe of this client renews that.
	OwnProbeFrom   clock.Instant
	OwnProbeWithin time.Duration
}

// Sharing returns what is known now.
func (n *State) Sharing() Sharing {
	if !n.mayShare() {
		return Sharing{}
	}

	s := &n.shared
	isPending := s.turn.time != 0 && !s.turn.hasSucceeded
	from, span := n.recordLimit()
	return Sharing{
		OwnProbeFrom: from, OwnProbeWithin: span,
		IsPossible: true, HasCompany: s.hasCompany, HasAnchor: s.anchor.series != 0,
		HadTurn: s.hadTurn, HasTurn: s.hasCompany && isPending, HasReport: s.turn.hasSucceeded,
	}
}
