package builtin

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

// This file writes and reads the history of a built-in client, which may be killed at any moment.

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

// ReadHistory parses the history of a client whose process was gone at the time ended.
func ReadHistory(text []byte, ended time.Duration) (judge.History, error) {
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
