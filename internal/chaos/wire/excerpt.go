package wire

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// MaxLines is how many lines an excerpt has of one client.
	MaxLines = 16
	// usualLines is up to how many lines are filled with requests that are merely recent.
	usualLines = 8
	// nearMark is how many kinds of request are kept at each side of a mark.
	nearMark = 3
	// maxSharedKeys is how many keys of a client count as the lock's because other clients use them too.
	maxSharedKeys = 4
)

// routineCommands are those of handshakes and health checks, and MULTI, which its EXEC implies.
var routineCommands = setOf("AUTH HELLO CLIENT SELECT PING ECHO COMMAND INFO ROLE READONLY CLUSTER SCRIPT QUIT MULTI")

// Mark is an event across which no repeats are folded, such as the start of a hold or of a fault.
type Mark struct {
	At     time.Duration
	Client string // whose requests around the mark are kept; may be ""
}

// Window is the part of a run that explains a violation.
type Window struct {
	Lock  string
	End   time.Duration
	Marks []Mark // the most important first
}

// Excerpt returns the lines that tell most about a window, in the order in which the servers got them. isPartial says
// that more than handshakes and health checks was left out.
func (r *Recorder) Excerpt(w Window) (lines []Line, isPartial bool) {
	if r == nil {
		return nil, false
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	var chosen []*Line
	lockKeys := r.keysOf(w.Lock)
	for _, client := range slices.Sorted(maps.Keys(r.journals)) {
		j := r.journals[client]
		all := j.lines(client, w)
		for _, wake := range j.wakes {
			markFirstAfterPause(all, wake, lockKeys)
		}
		slices.SortStableFunc(all, byTime)
		all = foldServers(foldRepeats(all))

		c := choice{lockKeys: lockKeys}
		c.choose(all, client, w.Marks)

		isPartial = isPartial || j.hasGaps || len(c.taken) < len(all)
		chosen = append(chosen, where(all, c.has)...)
	}

	slices.SortStableFunc(chosen, byTime)
	for _, l := range chosen {
		// A request may contain a password that a later AUTH has only revealed as one.
		learnedLater := r.printer.passwords[l.first.request.knownPasswords:]
		l.Request = learnedLater.withhold(l.Request)
		l.Reply = learnedLater.withhold(l.Reply)
		lines = append(lines, *l)
	}
	return lines, isPartial
}

// keysOf returns the keys that may be a lock's: those that end in its name, and the first few that a client shares with
// another. Later ones are rather the data of the work, which comes after the acquire.
func (r *Recorder) keysOf(lock string) map[string]bool {
	keys := make(map[string]bool)
	shared := r.sharedKeys()
	for _, j := range r.journals {
		first := make(map[string]bool)
		for _, e := range j.exchanges {
			key := e.request.key
			if shared[key] && len(first) < maxSharedKeys {
				first[key] = true
			}
			if first[key] || strings.HasSuffix(key, lock) {
				keys[key] = key != "" // "" stands for a request without a key
			}
		}
	}
	return keys
}

// sharedKeys returns the keys that several clients use.
func (r *Recorder) sharedKeys() map[string]bool {
	shared := make(map[string]bool)
	user := make(map[string]string)
	for client, j := range r.journals {
		for _, e := range j.exchanges {
			key := e.request.key
			user[key] = cmp.Or(user[key], client)
			if user[key] != client {
				shared[key] = key != ""
			}
		}
	}
	return shared
}

// lines returns a line for each exchange in the window, in the order in which they were sent. A routine command gets
// one only if it was held back or lost.
func (j *journal) lines(client string, w Window) (lines []*Line) {
	for _, e := range j.exchanges {
		l := e.lineAt(w.End)
		if l == nil {
			continue
		}

		l.Client = client
		for _, m := range w.Marks {
			if m.At < l.From {
				l.segment++
			}
		}
		lines = append(lines, l)
	}

	// SCRIPT LOAD is routine, but has to be seen first: it tells a retry from a new EVALSHA.
	lines = withoutScriptMisses(lines)
	return where(lines, func(l *Line) bool { return !routineCommands[l.first.request.name] || l.isDisturbed() })
}

// markFirstAfterPause marks the first request for the lock that was sent from wake on, at each server at which it was the
// first.
func markFirstAfterPause(lines []*Line, wake time.Duration, lockKeys map[string]bool) {
	lines = where(lines, func(l *Line) bool { return l.first.sent >= wake && lockKeys[l.first.request.key] })

	isAsked := make(map[int]bool) // by server
	for _, l := range lines {
		if !isAsked[l.first.server] && l.first.request.form == lines[0].first.request.form {
			l.IsFirstAfterPause = true
		}
		isAsked[l.first.server] = true
	}
}

// choice picks the lines of one client. It goes by kinds of request, so that a frequent one takes no other's place.
type choice struct {
	lockKeys map[string]bool
	taken    []*Line
}

func (c *choice) has(l *Line) bool { return slices.Contains(c.taken, l) }

// choose takes lines in the order of their importance, since the limit cuts off those that come last.
func (c *choice) choose(all []*Line, client string, marks []Mark) {
	latest := slices.Clone(all)
	slices.SortStableFunc(latest, func(a, b *Line) int { return cmp.Compare(a.To, b.To) })
	slices.Reverse(latest)
	isOfLock := func(l *Line) bool { return c.lockKeys[l.first.request.key] }
	ofLock := where(latest, isOfLock)

	// The lock's keys come first: requests that were held back or lost, the first after a pause, the latest ones, and
	// those around the client's marks. The marks leave some room for the steps below.
	c.take(where(ofLock, (*Line).isDisturbed), nearMark, 1, MaxLines)
	c.take(where(ofLock, func(l *Line) bool { return l.IsFirstAfterPause }), nearMark, 1, MaxLines)
	c.take(ofLock, nearMark, 1, MaxLines)
	for _, m := range marks {
		if m.Client == client {
			c.take(where(ofLock, func(l *Line) bool { return l.From <= m.At }), nearMark, 1, MaxLines-nearMark)
			c.take(where(all, func(l *Line) bool { return l.From > m.At && isOfLock(l) }), nearMark, 1, MaxLines-nearMark)
		}
	}

	c.take(ofLock, MaxLines, 1, MaxLines)
	c.take(where(latest, (*Line).isDisturbed), nearMark, 1, MaxLines)
	c.completeBroadcasts(all)

	// Other recent requests fill the rest. A kind is repeated only while the excerpt is short.
	c.take(latest, usualLines, 1, MaxLines)
	c.take(latest, MaxLines, 3, usualLines)
}

// take adds the first n of the lines, with at most ofAKind of each kind, while fewer than total are taken.
func (c *choice) take(lines []*Line, n, ofAKind, total int) {
	seen := make(map[kind]int)
	for _, l := range lines {
		if n == 0 || len(c.taken) >= total {
			return
		}

		k := l.first.kind()
		if key := l.first.request.key; c.lockKeys[key] {
			k.key = key // each key of the lock is a kind of its own
		}
		if seen[k] == ofAKind {
			continue
		}

		seen[k]++
		n--
		if !c.has(l) {
			c.taken = append(c.taken, l)
		}
	}
}

// completeBroadcasts adds what the other servers said to the requests that are taken, since a quorum depends on it.
func (c *choice) completeBroadcasts(all []*Line) {
	for _, taken := range slices.Clone(c.taken) {
		// A busy machine spreads a broadcast over any time, so the same request counts however far away it is.
		others := where(all, func(l *Line) bool {
			isSame := l.Request == taken.Request && l.Request != "" // "" stands for any push
			isOfRound := isSame || l.isBeside(taken)
			return isOfRound && l.first.request.form == taken.first.request.form
		})
		slices.SortStableFunc(others, func(a, b *Line) int { return cmp.Compare((a.From - taken.From).Abs(), (b.From - taken.From).Abs()) })

		// Each server gets its nearest line only, since the others belong to other rounds.
		shown := slices.Clone(taken.Servers)
		for _, l := range others {
			if slices.ContainsFunc(l.Servers, func(server int) bool { return slices.Contains(shown, server) }) {
				continue
			}

			shown = append(shown, l.Servers...)
			if len(c.taken) < MaxLines && !c.has(l) {
				c.taken = append(c.taken, l)
			}
		}
	}
}

func where(lines []*Line, isWanted func(*Line) bool) []*Line {
	return slices.DeleteFunc(slices.Clone(lines), func(l *Line) bool { return !isWanted(l) })
}
