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
	// Send writes a batch, and does not wait for its replies. It blocks for at most the connection's timeout. The
	// batch's Receive reports a failure.
	Send(calls []Call)
	// Receive reads the replies to the oldest batch in flight, whose Send has returned. calls is that batch, and
	// replies is as long and zeroed. The server has the connection's timeout to answer. After an error the
	// connection is useless, and every later Receive fails too; replies that did not come stay None. A server's
	// refusal of one call is no error of Receive.
	Receive(calls []Call, replies []Reply) error
	// Close ends the connection, and makes a Send or Receive return. It may be called at any time, from any
	// goroutine, more than once.
	Close()
}

// Do runs one batch on a connection that nobody else uses. It does not resume unfinished calls.
func Do(conn Conn, calls []Call, replies []Reply) error {
	conn.Send(calls)
	return conn.Receive(calls, replies)
}

// Dialer makes connections to one node.
type Dialer interface {
	// Dial connects, authenticates and selects the database. The server has the timeout for each request, in the
	// handshake and on the connection. The end of ctx aborts the dial, and not the connection.
	Dial(ctx context.Context, timeout time.Duration) (Conn, error)
	// Node names the node for errors and logs, without secrets.
	Node() string
	// DB is the database number, which is part of the seal.
	DB() int
}

// Listener is a [Dialer] of a node that can wake waiters.
type Listener interface {
	// Listen connects as Dial does and subscribes to a channel. What is published there after it returns is heard.
	Listen(ctx context.Context, channel string, timeout time.Duration) (Subscription, error)
}

// Subscription is a connection that hears what is published on one channel.
type Subscription interface {
	// Next blocks for the next message. An error means that the connection
	// is gone. It is called by one goroutine at a time.
	Next() (string, error)
	// Close ends the connection, at any time, from any goroutine, more than
	// once, and makes a Next in flight return.
	Close()
}

// Lagging is a Dialer behind which one server may take another's place, as in a
// Sentinel group or a Cluster. A Dialer without it is one server.
type Lagging interface {
	// Lag is how long a deposed server may go on granting after its successor
	// was named; the quarantine of this vote is so much longer (hazard H12).
	Lag() time.Duration
}

// OnlyNodeConn is a Conn that can make use of being the way to a deployment's only node.
type OnlyNodeConn interface {
	// SetOnlyNode says so, before the first batch: no other node's batch waits for this one's turn.
	SetOnlyNode()
}

// Unfinished is a set of reasons why a call needs another run. A Conn never sends a call again by itself: only its
// user knows what has been sent behind the call, and whether that rules the second run out.
type Unfinished uint8

const (
	// NoScript is a call whose script the server has forgotten. Nothing was written. The next run brings the source.
	NoScript Unfinished = 1 << iota
	// NeedsScript is a call whose plain commands did a part of the work: a Release has deleted and has waiters to
	// wake, or an Acquire has set the lock and lacks its fencing token. The next run is the script, and sets no lock.
	NeedsScript
)
