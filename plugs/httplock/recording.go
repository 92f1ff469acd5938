package httplock

import (
	"bytes"
	"net/http"
	"slices"
)

// recording is the copy of an answer that is to be stored. It holds the body back until release, so that the answer is
// stored before the client has it, and a slow client holds no lock. A flush or a body above the limit releases it early.
//
// A nil recording records nothing; write and answer need a real one.
type recording struct {
	client    http.ResponseWriter
	limit     int
	front     http.Header // as middleware in front has left it
	changed   http.Header // by the handler; no values for a header that it deleted
	body      []byte
	released  bool // the body goes to the client as it is written
	abandoned bool // body is not the whole answer
}

func newRecording(client http.ResponseWriter, limit int) *recording {
	_, underGin := beneath[ginWriter](client) // its handlers ask gin's own writer whether anything was written
	return &recording{client: client, limit: limit, front: client.Header().Clone(), released: underGin}
}

// noteHeader keeps what the handler has changed. The other headers belong to this request, and a retry has its own.
func (r *recording) noteHeader(final http.Header) {
	if r == nil {
		return
	}

	r.changed = make(http.Header)
	for name := range r.front {
		if _, ok := final[name]; !ok {
			r.changed[name] = nil
		}
	}
	for name, values := range final {
		if before, ok := r.front[name]; !ok || !slices.Equal(before, values) {
			r.changed[name] = slices.Clone(values)
		}
	}
}

func (r *recording) write(p []byte) (int, error) {
	if len(r.body)+len(p) > r.limit {
		r.abandon()
	}
	if r.abandoned {
		return r.client.Write(p)
	}

	r.body = append(r.body, p...)
	if r.released {
		_, _ = r.client.Write(p) // see excuse
	}
	return len(p), nil
}

// excuse hides the write error of a disconnected client, so that the handler finishes the response for the retry. It
// returns the error if the response will not be stored in full, since such a response may be endless.
func (r *recording) excuse(err error) error {
	if r == nil || r.abandoned {
		return err
	}
	return nil
}

// release sends what was held back.
func (r *recording) release() {
	if r == nil || r.released {
		return
	}

	r.released = true
	if len(r.body) > 0 {
		_, _ = r.client.Write(r.body) //nolint:gosec // the handler's own response; a client that disconnected will retry
	}
}

// abandon gives up the copy of the body.
func (r *recording) abandon() {
	if r != nil {
		r.release()
		r.body = nil
		r.abandoned = true
	}
}

// answer returns the response to store, without its cookies, or a receipt if the body was not recorded in full.
func (r *recording) answer(asked Answer, status int) *Answer {
	asked.Status = status
	asked.Header = withoutCookies(r.changed)
	asked.Body = bytes.Clone(r.body)

	// An adapter for gin may write past the recording. Only gin's own count then shows that there was a body.
	gin, underGin := beneath[ginWriter](r.client)
	bypassed := underGin && gin.Size() > 0 && len(r.body) == 0
	incomplete := bypassed || r.abandoned || asked.isTruncated()
	if incomplete || asked.size() > r.limit {
		return asked.Receipt()
	}
	return &asked
}
