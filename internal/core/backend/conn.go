package backend

import (
	"context"
	"time"
)

// MaxBatches is how many batches may be in flight on a [Conn].
const MaxBatches = 1024

// Conn is one connection to a server, which runs batches in the order in which they were sent. One goroutine at a
// time may send while another one receives.
type Conn interface {
	// Send writes a batch without waiting for its replies. It blocks for at most the connection's timeout. A failure is
	// reported by the Receive of that batch.
	Send(calls []Call)
	// Receive reads the replies to the oldest batch in flight, whose Send must have returned. calls must be that batch,
	// and replies must be zeroed and of the same length. The server has the connection's timeout to answer. After an
	// error the connection is unusable, every later Receive fails too, and missing replies have the Code None. If the
	// server refuses a call, that is reported in its reply and not as an error of Receive.
	Receive(calls []Call, replies []Reply) error
	// Close closes the connection and unblocks Send and Receive. It may be called at any time, from any goroutine, and
	// more than once.
	Close()
}

// Do runs one batch on a connection that nobody else uses. It does not resume a call that met NOSCRIPT.
func Do(conn Conn, calls []Call, replies []Reply) error {
	conn.Send(calls)
	return conn.Receive(calls, replies)
}

// Dialer makes connections to one node.
type Dialer interface {
	// Dial connects, authenticates and selects the database. timeout applies to each request, both during the handshake
	// and later, and ctx may add overtime to it (package hedge). Cancelling ctx aborts the dial, but does not affect a
	// connection that was returned. Several dials may run at once.
	Dial(ctx context.Context, timeout time.Duration) (Conn, error)
	// Node returns the node's name for errors and logs. It contains no secrets.
	Node() string
	// DB returns the database number, which is part of the seal.
	DB() int
}

// Listener is implemented by a [Dialer] whose node can wake waiters.
type Listener interface {
	// Listen connects as Dial does, and subscribes to channel. Messages published after it returns are received.
	Listen(ctx context.Context, channel string, timeout time.Duration) (Subscription, error)
}

// Subscription is a connection that receives the messages of one pub/sub channel.
type Subscription interface {
	// Next blocks until the next message arrives. An error means that the connection is lost. Only one goroutine at a
	// time may call it.
	Next() (string, error)
	// Close closes the connection and unblocks Next. It may be called at any time, from any goroutine, and more than
	// once.
	Close()
}

// Lagging is implemented by a [Dialer] whose server can be replaced by a failover: that of a Sentinel group, a Cluster
// or a managed service's endpoint. Any other Dialer is expected to lead to the same server always.
type Lagging interface {
	// Lag returns how long a replaced master may keep granting locks after its successor was chosen. The node's
	// quarantine is longer by this time (hazard H12).
	Lag() time.Duration
}

// AwaitingConn is implemented by a [Conn] on which a caller can wait for replies, and leave them to another goroutine.
// A caller that sends its own batch must return at the node timeout, whereas Receive would wait on for a late reply.
type AwaitingConn interface {
	// CanAwait reports whether Await may be called.
	CanAwait() bool
	// Await waits for at most d, and reports whether Receive will now return without waiting. The caller must have sent
	// the only batch in flight.
	Await(d time.Duration) bool
}

// WatchedConn is implemented by a [Conn] that can notice, without sending anything, that its server has hung up.
type WatchedConn interface {
	Conn
	// Watch returns a channel that is closed when the connection has ended. It may also be closed by the replies to a later
	// batch, which Receive still returns. No batch may be in flight, and the channel of an earlier call must be closed.
	Watch() <-chan struct{}
}

// AcknowledgedConn is implemented by a [Conn] that can ask the kernel about its socket.
type AcknowledgedConn interface {
	// IsCutOff reports whether the kernel has had to send something again, which is still not acknowledged. The host of a slow
	// server acknowledges, and so does a proxy. So false shows nothing. It may be called at any time, from any goroutine.
	IsCutOff() bool
}
