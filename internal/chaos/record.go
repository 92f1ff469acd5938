package chaos

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// This file writes and reads the history of a built-in client, which may be killed at any moment. It also has the clock
// on which the histories of all processes can be compared.

// clock is CLOCK_MONOTONIC since the origin of a run. It is one clock for all
// processes of a machine, so no step of the wall clock makes or hides an overlap.
type clock struct {
	origin time.Duration
	at     time.Time     // a moment as Go's clock shows it…
	mono   time.Duration // …and as this one does
}

// anchorSlack bounds how far apart clock.at and clock.mono were read.
const anchorSlack = 100 * time.Microsecond

// newClock ties Go's clock, in which a lease states its expiry, to CLOCK_MONOTONIC. The remaining error makes a
// validity look longer, never shorter, so no client seems to rely on an expired lease. It is far below the drift
// margin, so it makes no overlap either.
func newClock(origin time.Duration) (clock, error) {
	c := clock{origin: origin}
	for range 10_000 {
		before, err := Monotonic()
		if err != nil {
			return c, err
		}
		c.at = time.Now()
		c.mono, err = Monotonic()
		if err != nil {
			return c, err
		}

		// If the process was interrupted between the readings, they are taken again.
		if c.mono-before < anchorSlack {
			return c, nil
		}
	}
	return c, errors.New("the machine is too busy to read two clocks at once")
}

// now returns the time since the origin. It ignores the error, since newClock has shown that the clock can be read.
func (c clock) now() time.Duration {
	now, _ := Monotonic()
	return now - c.origin
}

// of converts a time of Go's clock to this one.
func (c clock) of(t time.Time) time.Duration { return c.mono - c.origin + t.Sub(c.at) }

// beginMark stands before an operation that begins. The judge's reader takes
// such a line for a comment, so the files are histories as they are.
const beginMark = "#begin "

// recorder writes a client's history. Every line is one write, not buffered: a
// process that is killed loses nothing that it had written.
type recorder struct {
	mu   sync.Mutex
	file *os.File
	err  error // the first one; what comes after is lost, and the run is void
}

// begin notes an operation before it starts, so that the history has it even if the client is killed meanwhile.
func (r *recorder) begin(o judge.Op) {
	o.Outcome = judge.Unknown
	o.End = o.Start
	r.line(beginMark, o)
}

// done writes an operation.
func (r *recorder) done(o judge.Op) { r.line("", o) }

func (r *recorder) line(mark string, o judge.Op) {
	text, err := json.Marshal(o)

	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		_, err = r.file.Write(append(append([]byte(mark), text...), '\n'))
	}
	if r.err == nil {
		r.err = err
	}
}

// close closes the file, and returns an error if any line was lost.
func (r *recorder) close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return errors.Join(r.err, r.file.Close())
}

// opKey names an operation: a worker has one of a kind under way at a time.
type opKey struct {
	client, name string
	kind         judge.Kind
	start        time.Duration
}

func keyOf(o *judge.Op) opKey { return opKey{o.Client, o.Name, o.Kind, o.Start} }

// readHistory parses the history of a client whose process was gone at the time ended.
func readHistory(text []byte, ended time.Duration) (judge.History, error) {
	// A last line without its end was being written when the client was killed.
	text = text[:bytes.LastIndexByte(text, '\n')+1]
	h, err := judge.Read(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}

	open := make(map[opKey]judge.Op)
	for line := range bytes.Lines(text) {
		rest, ok := bytes.CutPrefix(line, []byte(beginMark))
		if !ok {
			continue
		}
		var o judge.Op
		if err := json.Unmarshal(rest, &o); err != nil {
			return nil, fmt.Errorf("%s%w", beginMark, err)
		}
		open[keyOf(&o)] = o
	}
	for i := range h {
		delete(open, keyOf(&h[i]))
	}

	// The operations that began and never ended keep the outcome Unknown, and last until the client's death.
	left := make(judge.History, 0, len(open))
	for _, o := range open {
		o.End = max(o.Start, ended)
		left = append(left, o)
	}
	return slices.Concat(h, judge.Merge(left)), nil
}
