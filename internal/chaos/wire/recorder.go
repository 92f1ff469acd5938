package wire

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// Options say what a Recorder may show.
type Options struct {
	Origin   time.Time // from which its times count; before the first request
	Secrets  []string  // passwords, besides those that it sees in requests
	KeysOnly bool      // it shows no values, scripts and replies
}

// Recorder keeps the traffic of a run. It is safe for concurrent use. A nil Recorder has seen nothing.
type Recorder struct {
	origin time.Time

	mu            sync.Mutex
	printer       printer
	arguments     map[route]*arguments
	journals      map[string]*journal // by client
	hasUnreadable bool
}

// route is the way from a client to a server.
type route struct {
	client string
	server int
}

// NewRecorder returns an empty Recorder.
func NewRecorder(o Options) *Recorder {
	r := &Recorder{
		origin: o.Origin, printer: printer{keysOnly: o.KeysOnly, scripts: make(map[string]string)},
		arguments: make(map[route]*arguments), journals: make(map[string]*journal),
	}
	r.printer.passwords.Add(o.Secrets...)
	return r
}

// Open begins to record a connection.
func (r *Recorder) Open(client string, server int) *Conn {
	r.mu.Lock()
	defer r.mu.Unlock()

	way := route{client, server}
	if r.arguments[way] == nil {
		r.arguments[way] = &arguments{lastUse: make(map[string]int)}
	}
	r.openJournal(client)
	return &Conn{recorder: r, route: way}
}

// openJournal returns a client's journal, which it creates if there is none. The caller holds r.mu.
func (r *Recorder) openJournal(client string) *journal {
	if r.journals[client] == nil {
		r.journals[client] = new(journal)
	}
	return r.journals[client]
}

// NoteWake notes that a pause of a client ends. The client must not have been resumed yet, or its first request could
// seem to be from before.
func (r *Recorder) NoteWake(client string, at time.Time) {
	if r == nil {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	j := r.openJournal(client)
	j.wakes = append(j.wakes, at.Sub(r.origin))
}

// HasUnreadable reports whether a client has sent something other than RESP, such as TLS.
func (r *Recorder) HasUnreadable() bool {
	if r == nil {
		return false
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hasUnreadable
}

// SpokeBefore reports whether a client had sent a request by a time.
func (r *Recorder) SpokeBefore(client string, at time.Duration) bool {
	if r == nil {
		return false
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	j := r.journals[client]
	return j != nil && j.began != 0 && j.began <= at
}

// exchange is a request with its reply, or a push. A time of 0 means that this has not happened.
type exchange struct {
	request request
	reply   reply
	server  int
	count   int // more than 1 if it stands for repeats

	sent, arrived, answered, received time.Duration
	wasRequestHeld, wasReplyHeld      bool // by a fault of the test

	requestEnd, replyEnd int64 // offsets in the streams of its connection
}

// The bounds of a journal.
const (
	maxExchanges = 20_000
	silence      = 500 * time.Millisecond // a longer time without requests may be a pause of the client
	keptOfAKind  = 50                     // exchanges that dropFrequent keeps at each end of a kind, and at each side of a silence
	mergeWithin  = 50 * time.Millisecond  // how close together the repeats are that mergeRepeats merges
)

// journal is the exchanges of one client.
type journal struct {
	exchanges []*exchange
	wakes     []time.Duration // when pauses of the client ended
	began     time.Duration
	hasGaps   bool
}

// add makes room at the cost of the most frequent requests, so that a busy loop cannot push out a rare one.
func (j *journal) add(e *exchange) {
	j.began = cmp.Or(j.began, e.sent)
	j.exchanges = append(j.exchanges, e)
	if len(j.exchanges) < maxExchanges {
		return
	}

	// A quarter is freed at once, so that this work is rare. Merging loses least and comes first. The oldest exchanges
	// go only if dropping frequent ones is not enough.
	const enough = maxExchanges * 3 / 4
	j.mergeRepeats()
	if len(j.exchanges) > enough {
		j.dropFrequent(len(j.exchanges) - enough)
		j.exchanges = slices.Delete(j.exchanges, 0, max(0, len(j.exchanges)-enough))
		j.hasGaps = true
	}
}

// mergeRepeats replaces quick repeats of a request that got the same reply by a count.
func (j *journal) mergeRepeats() {
	latest := make(map[slot]*exchange)
	j.exchanges = slices.DeleteFunc(j.exchanges, func(e *exchange) bool {
		// A pending exchange is still being filled in by its Conn, and one that was held back shows a fault.
		if e.received == 0 || e.wasRequestHeld || e.wasReplyHeld {
			return false
		}

		at := slot{e.server, e.request.form}
		if first := latest[at]; first != nil && first.reply == e.reply && e.sent-first.sent < mergeWithin {
			first.count += e.count
			return true
		}
		latest[at] = e
		return false
	})
}

// dropFrequent removes up to n exchanges of frequent kinds. Of each kind the first and the last few stay, and those
// around a silence, which may be a pause.
func (j *journal) dropFrequent(n int) {
	total := make(map[kind]int)
	seen := make(map[kind]int)
	isNearSilence := make(map[*exchange]bool)
	for i, e := range j.exchanges {
		total[e.kind()]++
		if i > 0 && e.sent-j.exchanges[i-1].sent > silence {
			for _, near := range j.exchanges[max(0, i-keptOfAKind):min(len(j.exchanges), i+keptOfAKind)] {
				isNearSilence[near] = true
			}
		}
	}

	j.exchanges = slices.DeleteFunc(j.exchanges, func(e *exchange) bool {
		k := e.kind()
		seen[k]++
		if n == 0 || min(seen[k], total[k]-seen[k]) < keptOfAKind || isNearSilence[e] {
			return false
		}
		n--
		return true
	})
}
