package httplock

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
)

// errAnswersLater is the result of a handler whose framework may still answer, with any status.
var errAnswersLater = errors.New("the handler left the answer to its framework")

// echoWriter recognises the writers of echo v4 and v5 without importing them.
type echoWriter interface {
	Before(hook func())
	After(hook func())
}

// ginWriter recognises gin's writer without importing it. Its WriteHeader only proposes a status: the status and the
// headers may change until the first byte of the body.
type ginWriter interface {
	WriteHeaderNow()
	Size() int // of the body so far; -1 until the status is sent
}

// beneath returns the first writer of type T among w and the writers that it wraps.
func beneath[T any](w http.ResponseWriter) (found T, ok bool) {
	for {
		found, ok = w.(T)
		if ok {
			return found, true
		}

		wrapper, wraps := w.(interface{ Unwrap() http.ResponseWriter })
		if !wraps {
			return found, false
		}
		w = wrapper.Unwrap()
	}
}

// writer is what a handler under a lock writes to. It passes everything on, and notes whether and how the handler
// answered. It stays usable after the middleware has returned, because echo writes a handler's error to it only then.
type writer struct {
	inner     http.ResponseWriter
	recording *recording // nil unless the answer is to be stored
	status    int        // 0 until the handler answers
	committed bool       // the status and the headers are final
	refused   bool       // the middleware has answered instead, so later writes are dropped
}

// isStatusProposed reports whether gin has only noted the status, which a handler may set before it does its work.
func (w *writer) isStatusProposed() bool {
	gin, underGin := beneath[ginWriter](w.inner)
	return underGin && !w.committed && gin.Size() < 0
}

// hasAnswered reports whether the handler has given a status.
func (w *writer) hasAnswered() bool {
	if w.status != 0 {
		return true
	}
	gin, underGin := beneath[ginWriter](w.inner)
	return underGin && gin.Size() >= 0 // an adapter may write past this writer
}

// result returns nil if a handler that has returned gave an answer below 500. ctx is the handler's context.
func (w *writer) result(ctx context.Context) error {
	_, underGin := beneath[ginWriter](w.inner)
	_, underEcho := beneath[echoWriter](w.inner)
	switch {
	case w.status >= http.StatusInternalServerError:
		return fmt.Errorf("HTTP status %d", w.status)
	case w.hasAnswered():
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case underGin, underEcho:
		return errAnswersLater
	}
	return nil // net/http sends 200
}

// refuse answers in place of the handler.
func (w *writer) refuse(err error) {
	w.refused = true
	refuse(w.inner, err)
}

// commit fixes the status and the headers, as the first byte of a body does.
func (w *writer) commit() {
	if !w.committed {
		w.status = cmp.Or(w.status, http.StatusOK)
		w.committed = true
		w.recording.noteHeader(w.Header())
	}
}

// Header returns the real headers, with those that middleware in front has set.
func (w *writer) Header() http.Header { return w.inner.Header() }

// WriteHeader passes the status on at once. The server sends it with the body.
func (w *writer) WriteHeader(status int) {
	if w.refused {
		return
	}

	gin, underGin := beneath[ginWriter](w.inner)
	if underGin && gin.Size() >= 0 { // gin has sent the status that was proposed before
		w.commit()
	}

	isNotice := status < http.StatusOK && status != http.StatusSwitchingProtocols
	if !w.committed && !isNotice {
		w.status = status
		if !underGin {
			w.commit()
		}
	}

	w.inner.WriteHeader(status)
}

// Write passes p on, through the recording if there is one.
func (w *writer) Write(p []byte) (int, error) {
	if w.refused {
		return len(p), nil
	}

	w.beginBody()
	if w.recording == nil {
		return w.inner.Write(p)
	}
	return w.recording.write(p)
}

// beginBody fixes the status and the headers here and in the writer beneath, which may get the body much later.
func (w *writer) beginBody() {
	if w.status == 0 && w.recording != nil {
		w.WriteHeader(http.StatusOK)
	}
	w.commit()
}

// WriteString serves handlers that ask for an [io.StringWriter].
func (w *writer) WriteString(s string) (int, error) { return w.Write([]byte(s)) }

// ReadFrom keeps the server's way to send a file without a copy.
func (w *writer) ReadFrom(r io.Reader) (int64, error) {
	if inner, ok := w.inner.(io.ReaderFrom); ok && w.committed && w.recording == nil {
		return inner.ReadFrom(r)
	}

	// The struct hides ReadFrom, which io.Copy would call again. io.Copy also commits the answer only with its first byte,
	// so a source that fails before that leaves the status open.
	n, err := io.Copy(struct{ io.Writer }{w}, r)
	if err != nil && w.committed { // the body broke off
		w.recording.abandon()
	}
	return n, err
}

// FlushError serves [http.ResponseController].
func (w *writer) FlushError() error {
	w.beginBody()
	w.recording.release()
	return w.recording.excuse(http.NewResponseController(w.inner).Flush())
}

// Flush serves handlers that ask for an [http.Flusher].
func (w *writer) Flush() { _ = w.FlushError() }

// Hijack serves handlers that ask for an [http.Hijacker]. To take the connection counts as an answer.
func (w *writer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.recording.release() // what was held back cannot be written once the connection is taken
	conn, buffer, err := http.NewResponseController(w.inner).Hijack()
	if err == nil {
		w.status = cmp.Or(w.status, http.StatusSwitchingProtocols)
		w.commit()
		w.recording.abandon() // the recording does not see what the handler writes to the connection
	}
	return conn, buffer, err
}

// Push serves handlers that ask for an [http.Pusher].
func (w *writer) Push(target string, opts *http.PushOptions) error {
	if pusher, ok := beneath[http.Pusher](w.inner); ok {
		return pusher.Push(target, opts)
	}
	return http.ErrNotSupported
}

// CloseNotify serves gin, whose streams panic without it. It hides a disconnect from a handler whose response is being
// stored, so that the handler finishes it for the retry.
func (w *writer) CloseNotify() <-chan bool {
	if w.recording != nil {
		return make(chan bool)
	}

	if notifier, ok := beneath[interface{ CloseNotify() <-chan bool }](w.inner); ok {
		return notifier.CloseNotify()
	}
	return nil
}

// Unwrap serves [http.ResponseController].
func (w *writer) Unwrap() http.ResponseWriter { return w.inner }
