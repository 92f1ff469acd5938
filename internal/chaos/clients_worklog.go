package chaos

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

const (
	// pollInterval is how often the work log is read.
	pollInterval = 10 * time.Millisecond
	// maxLog bounds the work log of one run, in bytes. A day of 50 lines a second fits.
	maxLog = 128 << 20
	// A log is buffered if it begins with a block of so many bytes, and such a silence follows.
	bufferedBlock   = 4000
	bufferedSilence = 300 * time.Millisecond
)

// logWatcher reads the work log while the clients write it, so that scripts can aim their faults at a hold. A line gets
// the time at which it was read. So a grant may seem later than it was, but never earlier.
type logWatcher struct {
	r       *run
	file    *os.File
	in      *bufio.Reader
	stop    context.CancelFunc
	reading sync.WaitGroup

	readMu     sync.Mutex    // locked before mu
	text       []byte        // all that was read
	line       int           // the offset in text of the unfinished line
	at         time.Duration // the time of the last line
	firstBlock int           // the bytes of the first read that found any
	hasFailed  bool

	mu  sync.Mutex
	log worklog.Log
}

func newLogWatcher(r *run) (*logWatcher, error) {
	file, err := os.Create(filepath.Join(r.clients.dir, "log.txt"))
	if err != nil {
		return nil, err
	}

	ctx, stop := context.WithCancel(context.Background())
	w := &logWatcher{r: r, file: file, in: bufio.NewReader(file), stop: stop}
	w.reading.Go(func() {
		// One more read follows the stop, so that finish returns the whole log.
		for last := false; !last; {
			last = runclock.Sleep(ctx, pollInterval) != nil
			w.catchUp()
		}
	})
	return w, nil
}

// catchUp reads all that has been written. A log that breaks the contract ends the run.
func (w *logWatcher) catchUp() {
	w.readMu.Lock()
	defer w.readMu.Unlock()
	if w.hasFailed {
		return
	}

	err := w.read()
	w.firstBlock = cmp.Or(w.firstBlock, len(w.text))
	if err == nil && w.isBuffered() {
		err = fmt.Errorf("the log is buffered: %d bytes came at once, and then none; flush $CHAOS_LOG after each line", w.firstBlock)
	}

	if err != nil {
		w.hasFailed = true
		w.r.abort(w.r.clients.unattributedError(err.Error()))
	}
}

// isBuffered reports whether the lines come in blocks. Their order then says nothing about the holds.
func (w *logWatcher) isBuffered() bool {
	isOneBlock := w.firstBlock >= bufferedBlock && w.firstBlock == len(w.text)
	return isOneBlock && w.r.clock.Now() > w.at+bufferedSilence && w.size() == int64(w.firstBlock)
}

// size returns the length of the log, read or not.
func (w *logWatcher) size() int64 {
	info, err := w.file.Stat()
	if err != nil {
		return 0
	}
	return info.Size()
}

// read adds the lines that are new.
func (w *logWatcher) read() error {
	for {
		more, err := w.in.ReadSlice('\n')
		w.text = append(w.text, more...)
		line := w.text[w.line:]
		switch {
		case len(w.text) > maxLog:
			return fmt.Errorf("the program wrote more than %d MB to $CHAOS_LOG; pause between its steps, for about 20 ms", maxLog>>20)
		case err == nil, len(line) > worklog.MaxLine:
			// An overlong line is passed on before its end, so that the log refuses it.
			if err := w.add(string(line)); err != nil {
				return err
			}
			w.line = len(w.text)
		case errors.Is(err, io.EOF):
			return w.checkAppended()
		case !errors.Is(err, bufio.ErrBufferFull):
			return err
		}
	}
}

// checkAppended returns an error if the file has lost lines that were read.
func (w *logWatcher) checkAppended() error {
	if info, err := w.file.Stat(); err == nil && info.Size() < int64(len(w.text)) {
		return errors.New("the program truncated $CHAOS_LOG; open it for appending")
	}
	return nil
}

func (w *logWatcher) add(line string) error {
	// The log needs times that rise by at least two nanoseconds, also for lines that are read at once.
	w.at = max(w.at+2, w.r.clock.Now())

	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.log.Add(line, w.at)
	if malformed, is := errtype.As[*worklog.LineError](err); is {
		malformed.Line = w.r.testbed.Secrets.Hide(malformed.Line)
	}
	return err
}

// expect accepts the lines of one more client.
func (w *logWatcher) expect(client string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.log.Clients = append(w.log.Clients, client)
}

func (w *logWatcher) holds() []worklog.Hold {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log.Holds()
}

// hasViolation reports whether the lines so far break a rule. Later lines cannot undo that.
func (w *logWatcher) hasViolation() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.log.Judge(worklog.Seconds).OK()
}

// finish reads the rest of the log, whose writers have ended, and returns it.
func (w *logWatcher) finish() *worklog.Log {
	w.stop()
	w.reading.Wait()
	return &w.log
}

func (w *logWatcher) close() {
	w.finish()
	_ = w.file.Close()
}
