package redisconn

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// Conn runs batches on one connection that go-redis has made. It is the hot path: a
// call allocates nothing but what its reply has to keep.
type Conn struct {
	socket
	resp
	client     *redis.Client
	Redis      *redis.Conn // for what is asked once
	timeout    time.Duration
	ready      bool // OnConnect ran: the handshake is done
	spinReader *spinReader

	plan   bundling
	source bool // scripts go with their source: the server has forgotten them

	deletes string // delIfEq or delEx; "" = the server has neither, or not for this user
	plain   []bool // per call of a batch: it is a release without a script
	crowd   int    // how many releases go by script until plain ones are tried again

	seal, replid, term kept
	nums               []int64
}

// socket is what Close needs, guarded by its own lock.
type socket struct {
	mu     sync.Mutex
	net    net.Conn
	given  bool // to the client
	closed bool
}

// kept is a text that is mostly the same as the last time.
type kept string

func (k *kept) of(text []byte) string {
	if string(*k) != string(text) {
		*k = kept(text)
	}
	return string(*k)
}

// Do runs calls as one pipeline. The two ops that take a round trip per page of keys,
// which only Init and Check use, end one, so that the order is kept.
func (c *Conn) Do(calls []backend.Call, replies []backend.Reply) error {
	for len(calls) > 0 {
		n := 1
		for n < len(calls) && !isScan(&calls[0]) && !isScan(&calls[n]) {
			n++
		}
		err := c.batch(calls[:n], replies[:n])
		if err == nil && c.from < len(c.in) {
			err = errProtocol // it said more than it was asked
		}
		if err != nil {
			_ = c.net.Close() // the next batch would read what this one is still owed
			return err
		}
		calls, replies = calls[n:], replies[n:]
	}
	return nil
}

// batch runs calls as one pipeline, and as a second one what is unfinished after it.
func (c *Conn) batch(calls []backend.Call, replies []backend.Reply) error {
	c.planPlain(calls)
	c.plan.plan(calls, c.plain)
	for i := range calls {
		switch {
		case c.plain[i]:
			c.writePlain(&calls[i])
		case c.plan.sizes[i] > 1:
			c.writeBundle(calls, i)
		case c.plan.leads[i] == i:
			c.write(&calls[i])
		}
	}
	if err := c.flush(); err != nil {
		return err
	}
	c.spinReader.sent(len(calls))
	again := -1
	for i := range calls {
		var err error
		switch {
		case c.plain[i]:
			err = c.readPlain(&calls[i], &replies[i])
		case c.plan.sizes[i] > 1:
			err = c.readBundle(replies, i)
		case c.plan.leads[i] == i:
			err = c.read(&calls[i], &replies[i])
		}
		if err != nil {
			return err
		}
		if calls[i].Op == backend.Release {
			c.count(&replies[i])
		}
		if again < 0 && unfinished(&replies[i]) {
			again = i
		}
	}
	if again >= 0 {
		return c.rerun(calls, replies, again)
	}
	return nil
}

// flush sends what was written. From now on the server has the timeout to answer.
func (c *Conn) flush() error {
	err := c.net.SetDeadline(time.Now().Add(c.timeout))
	if err == nil {
		_, err = c.net.Write(c.out)
	}
	c.out = c.out[:0]
	return err
}

// unfinished says that a call has to go out again: the server has forgotten the script, or
// one is needed after all.
func unfinished(r *backend.Reply) bool {
	return r.Err != nil && (r.Err == errCounted || r.Err == errLeft || redis.HasErrorPrefix(r.Err, "NOSCRIPT")) //nolint:errorlint // the very ones
}

// rerun sends the scripts that the server did not know again, with their source,
// so that it knows them from then on. What frees the lock of one of them behind it runs
// again too, lest an extend that comes late brings back what a release
// behind it has deleted; it counts as done if either run says so. So does the
// closing check, which has to stand behind all. Nothing else runs twice: of an
// acquire, extend or seal that had its effect the second run would tell another
// story (Held, Mine instead of Readded, not written).
func (c *Conn) rerun(calls []backend.Call, replies []backend.Reply, from int) error {
	var redo []backend.Call // alone this time
	var to []int            // whose reply it is
	bundled := false
	for i := from; i < len(calls); i++ {
		k, r := calls[i], &replies[i]
		frees := k.Op == backend.Release || k.Op == backend.Break
		if again := unfinished(r) || k.Op == backend.Check || frees && sharesName(redo, &k); !again {
			continue
		}
		if scriptless(&k) {
			// Its lock stands already, and an extend behind it may have counted: it is not set again.
			k.Fresh, k.Known, k.TTL = false, 0, 0
		}
		redo, to = append(redo, k), append(to, i)
		bundled = bundled || c.plan.sizes[i] != 1
		if r.Err = nil; r.Code != backend.Deleted {
			*r = backend.Reply{} // the first run's word does not hold any more
		}
	}
	c.source = true
	for i := range redo {
		c.write(&redo[i])
	}
	c.source = false
	if bundled {
		c.command("script", "load", releaseManyScript.source)
	}
	if _, err := c.net.Write(c.out); err != nil { // within the time that the batch has
		return err
	}
	c.out = c.out[:0]
	for i := range redo {
		var r backend.Reply
		if err := c.read(&redo[i], &r); err != nil {
			return err
		}
		if first := &replies[to[i]]; first.Code != backend.Deleted {
			*first = r
		} else {
			first.Woken = first.Woken || r.Woken
		}
	}
	if bundled {
		_, err := c.next(c.net) // who may not load it goes on without
		return err
	}
	return nil
}

// sharesName says whether a call is about a name that one of the others is about.
func sharesName(others []backend.Call, k *backend.Call) bool {
	for i := range others {
		if o := &others[i]; o.Key == k.Key || len(o.Also)+len(k.Also) > 0 {
			return true
		}
	}
	return false
}

// allowSpinning lets the connection be read by one who may stay awake for it.
func (c *Conn) allowSpinning() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.spinReader = newSpinReader(c.net)
	c.net = c.spinReader
}

// SetSole is [backend.Sole].
func (c *Conn) SetSole() { c.spinReader.setSole(runtime.GOMAXPROCS(0)) }

// Close ends the connection, also under a batch that is out.
func (c *Conn) Close() {
	c.mu.Lock()
	closed, nc := c.closed, c.net
	c.closed = true
	c.mu.Unlock()
	if closed {
		return
	}
	if nc != nil {
		_ = nc.Close()
	}
	_ = c.client.Close()
}

// ClusterNodes is CLUSTER NODES.
func (c *Conn) ClusterNodes() (string, error) {
	ctx, cancel := context.WithDeadline(context.Background(), time.Now().Add(c.timeout))
	defer cancel()
	text, err := c.Redis.ClusterNodes(ctx).Result()
	err = backend.WithoutArgs(err)
	if redis.HasErrorPrefix(err, "NOPERM") {
		return "", fmt.Errorf("%w (CLUSTER NODES is needed, to find the masters)", err)
	}
	return text, err
}
