package sweep

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// Way is how a request fails.
type Way int

// The ways.
const (
	LosesRequest Way = iota // the connection breaks, and the server has not executed the request
	LosesReply              // the connection breaks, and the server has executed it
	GetsError               // the server answers with an error, and the connection stays
)

// busyScript answers as a server does to any command while another client's script runs too long. The server itself sends
// that error in the request's place, so the replies on a connection keep their order.
const busyScript = "return redis.error_reply('BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.')"

var busyRequest = fmt.Appendf(nil, "*3\r\n$4\r\nEVAL\r\n$%d\r\n%s\r\n$1\r\n0\r\n", len(busyScript), busyScript)

// Within a transaction a busy server refuses to queue the command, so that EXEC runs none of the others. A script would be
// queued, and fail alone. An unknown command is refused in the right way.
var unqueuedRequest = []byte("*1\r\n$4\r\nBUSY\r\n")

type failingConnection struct {
	wire.Splitter
	isInTransaction bool
}

// follow notes the start and the end of a transaction.
func (conn *failingConnection) follow(c wire.Command) {
	if len(c) == 0 {
		return
	}

	switch strings.ToUpper(c[0]) {
	case "MULTI":
		conn.isInTransaction = true
	case "EXEC", "DISCARD", "RESET":
		conn.isInTransaction = false
	}
}

// Failure lets the request of a place fail, and every repeat of it, until it is ended. Other requests pass, so a lock can
// act on the failure. It must see all requests of a copy, from its start, and the servers must have [Plan.Scripts] by then:
// else a rival that happens to load one would change which requests the copy sends. Its methods are safe for concurrent use.
type Failure struct {
	place       Place
	way         Way
	connections connections[failingConnection]

	mu        sync.Mutex
	onStrike  func()
	seen      map[int]int // the repeats of the place's request, by server
	hasStruck bool
	hasEnded  bool
}

// NewFailure returns a failure that calls onStrike once, before the first request fails.
func NewFailure(place Place, way Way, onStrike func()) *Failure {
	return &Failure{place: place, way: way, onStrike: onStrike, seen: make(map[int]int)}
}

// Gate returns the gate for the copy's proxy before a server.
func (f *Failure) Gate(server int) faultproxy.Gate {
	return faultproxy.Gate{Fail: func(ctx context.Context, chunk []byte) (forward []byte, loss faultproxy.Loss) {
		conn := f.connections.track(ctx)
		for _, piece := range conn.Split(chunk) {
			conn.follow(piece.Command)
			switch {
			case !f.strike(server, piece.Command):
			case f.way == LosesRequest:
				return nil, faultproxy.RequestLost
			case f.way == LosesReply:
				loss = faultproxy.ReplyLost
			case conn.isInTransaction:
				piece.Bytes = unqueuedRequest
			default:
				piece.Bytes = busyRequest
			}
			forward = append(forward, piece.Bytes...)
		}
		return forward, loss
	}}
}

// strike takes in a command, and tells whether it fails.
func (f *Failure) strike(server int, c wire.Command) (fails bool) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.place.countIn(c) == 0 {
		return false
	}
	f.seen[server]++
	if f.seen[server] < f.place.number() || f.hasEnded {
		return false
	}

	if !f.hasStruck {
		f.hasStruck = true
		f.onStrike()
	}
	return true
}

// HasStruck reports whether a request has failed. If so, onStrike has returned.
func (f *Failure) HasStruck() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hasStruck
}

// End lets all later requests pass. The gates must stay, since they may have the start of a request.
func (f *Failure) End() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hasEnded = true
}
