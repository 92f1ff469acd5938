package wire

import (
	"sync"
	"time"
)

// Recorder keeps the traffic of a run. It is safe for concurrent use. A nil Recorder has seen nothing.
type Recorder struct {
	mu        sync.Mutex
	arguments map[route]*arguments
}

// route is the way from a client to a server.
type route struct {
	client string
	server int
}

// NewRecorder returns an empty Recorder.
func NewRecorder() *Recorder { return &Recorder{arguments: make(map[route]*arguments)} }

// Conn records one connection.
type Conn struct {
	recorder *Recorder
	route    route
	requests Decoder
}

// Open begins to record a connection.
func (r *Recorder) Open(client string, server int) *Conn {
	r.mu.Lock()
	defer r.mu.Unlock()
	way := route{client, server}
	if r.arguments[way] == nil {
		r.arguments[way] = &arguments{lastUse: make(map[string]int)}
	}
	return &Conn{recorder: r, route: way}
}

// Sent notes bytes that the client has sent.
func (c *Conn) Sent(chunk []byte, _ time.Time) {
	c.recorder.mu.Lock()
	defer c.recorder.mu.Unlock()
	for _, command := range c.requests.Feed(chunk) {
		c.recorder.arguments[c.route].add(command[1:])
	}
}

// Arrived notes that the server was given n more bytes.
func (*Conn) Arrived(int, time.Time) {}

// Answered notes bytes that the server has sent.
func (*Conn) Answered([]byte, time.Time) {}

// Received notes that the client was given n more bytes.
func (*Conn) Received(int, time.Time) {}
