package sweep

import (
	"context"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// maxRecorded bounds the bytes that are kept of a program whose work is to send requests.
const maxRecorded = 64 << 20

// Request is the commands that a copy has sent at once. No pause can come between those of a pipeline.
type Request struct {
	Server   int
	Commands []wire.Command
	At       time.Duration // later than every line that was logged before it, and earlier than all others
	Logged   int64         // the size of the work log by then
	Failed   bool          // its only command got an error, as a script does that the server does not know yet
	Answer   Answer        // to its only command
}

// Mentions reports whether an argument of the request contains one of the texts.
func (r Request) Mentions(texts []string) bool {
	return slices.ContainsFunc(r.Commands, func(c wire.Command) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return mentions(c, text) })
	})
}

// Answer is the gist of a reply.
type Answer int

// The answers.
const (
	Unknown  Answer = iota // none has come yet, or it is one of several
	Negative               // an error, nil, or a number below 1
	Positive
)

// Recorder takes down the requests of one copy. Its methods are safe for concurrent use.
type Recorder struct {
	// Stamp returns At and Logged for a request that arrives now.
	Stamp func() (at time.Duration, logged int64)

	connections connections[recordedConnection]

	mu       sync.Mutex
	requests []Request
	bytes    int
}

type recordedConnection struct {
	decoder    wire.Decoder
	unanswered []int // indexes of the requests since the last reply; under Recorder.mu
}

// Gate returns the gate for the copy's proxy before a server. It holds nothing back.
func (r *Recorder) Gate(server int) faultproxy.Gate {
	return faultproxy.Gate{
		Request: func(ctx context.Context, chunk []byte) { r.addRequest(r.connections.track(ctx), server, chunk) },
		Reply:   func(ctx context.Context, chunk []byte) { r.addReply(r.connections.track(ctx), chunk) },
	}
}

func (r *Recorder) addRequest(conn *recordedConnection, server int, chunk []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.bytes += len(chunk)
	commands := conn.decoder.Feed(chunk)
	if len(commands) == 0 || r.bytes > maxRecorded {
		return
	}

	at, logged := r.Stamp()
	conn.unanswered = append(conn.unanswered, len(r.requests))
	r.requests = append(r.requests, Request{Server: server, Commands: commands, At: at, Logged: logged})
}

var negativeReply = regexp.MustCompile(`^(-|_|#f|\$-1|:0\r|:-)`)

// addReply notes the answer to a request. Replies are not parsed, so this works only while a single
// command awaits one. An overlooked error only makes the sweep try one place more, and an unknown answer accuses nobody.
func (r *Recorder) addReply(conn *recordedConnection, chunk []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()

	unanswered := conn.unanswered
	conn.unanswered = nil
	if len(unanswered) != 1 || len(r.requests[unanswered[0]].Commands) != 1 {
		return
	}

	request := &r.requests[unanswered[0]]
	request.Failed = chunk[0] == '-'
	request.Answer = Positive
	if negativeReply.Match(chunk) {
		request.Answer = Negative
	}
}

// Requests returns what was recorded so far, in order.
func (r *Recorder) Requests() []Request {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.requests)
}
