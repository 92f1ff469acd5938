package sentinel

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
)

// This file keeps one connection to each server behind an address that fails over, to ask it after a failover whether it
// has stepped down, and to make its seal stale if not. A kept connection is also called a spare. It comes from a probe, or
// from addSpare.

// keptConn is the newest connection to a server that has not been given away. Once the server is replaced, the address
// no longer leads to it, so only this connection does.
type keptConn struct {
	backend.Conn
	sem          chan struct{} // admits one borrower at a time
	identifiedAt time.Time     // when a probe identified the server; zero from addSpare, so that takeFresh leaves it
	lastCurrent  time.Time     // when the connection was kept, or the address was seen to have moved on
}

func newKeptConn(conn backend.Conn, identifiedAt time.Time) *keptConn {
	return &keptConn{Conn: conn, sem: make(chan struct{}, 1), identifiedAt: identifiedAt, lastCurrent: time.Now()}
}

// keep records id as the current server and conn as its kept connection. It closes the previous connection to that
// server, and those to servers that were replaced more than keepFor ago. e.mu must be held.
func (e *endpoint) keep(id string, conn backend.Conn) {
	if k := e.kept[e.currentID]; k != nil {
		k.lastCurrent = time.Now() // an idle client notices a failover late, and needs the old master from then on
	}

	for other, k := range e.kept {
		if other == id || time.Since(k.lastCurrent) > e.keepFor {
			k.Close()
			delete(e.kept, other)
		}
	}

	e.currentID = id
	e.kept[id] = newKeptConn(conn, time.Now())
}

// forget closes the kept connection to a server.
func (e *endpoint) forget(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if k := e.kept[id]; k != nil {
		k.Close()
		delete(e.kept, id)
	}
}

// Dial returns a connection to the server with the given ID. For the current server, that is the connection that Ask
// has just opened, or else a new one. For an old master, it is the kept connection, on loan.
func (e *endpoint) Dial(ctx context.Context, id string, timeout time.Duration) (backend.Conn, error) {
	conn, isCurrent := e.takeFresh(id)
	switch {
	case conn != nil:
		// The caller takes the kept connection. Without another, a failover before the next Ask would leave no way to
		// ask this server whether it has stepped down.
		delay := e.spareDelay()
		e.wg.Go(func() { e.addSpare(id, delay, timeout) }) //mutant:NoSpare skip
		return conn, nil
	case isCurrent:
		return e.Dialer.Dial(ctx, timeout)
	}

	if conn, ok := e.lend(id); ok {
		return conn, nil
	}
	return nil, errors.New("there is no connection left to the old master")
}

// takeFresh reports whether id is the current server. If so, and Ask connected to it less than locate.LookupTTL ago, it
// also removes and returns that connection.
func (e *endpoint) takeFresh(id string) (conn backend.Conn, isCurrent bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if k := e.kept[id]; id == e.currentID && k != nil && time.Since(k.identifiedAt) < locate.LookupTTL {
		delete(e.kept, id)
		conn = k.Conn
	}
	return conn, id == e.currentID
}

// crowdSpareDelay is the time over which the clients of a crowded server spread the dials of their spares.
const crowdSpareDelay = 20 * time.Second

// spareDelay returns how long addSpare waits. After a failover a whole fleet connects at once, and another seldom follows soon.
func (e *endpoint) spareDelay() time.Duration {
	if !e.voter.Config().Patience.IsCrowded() {
		return 0
	}
	return hedge.NewJitter().ShortenBy(crowdSpareDelay, crowdSpareDelay)
}

// addSpare replaces a kept connection that was given away. It runs in the background, so that the first lock is not
// delayed.
func (e *endpoint) addSpare(id string, delay, timeout time.Duration) {
	if delay > 0 {
		select {
		case <-clock.After(delay):
		case <-e.ctx.Done():
			return
		}
	}

	conn, r, err := e.identify(hedge.Patient(e.ctx), timeout)
	if err != nil {
		return // the next Ask keeps a connection again
	}

	e.mu.Lock()
	defer e.mu.Unlock()

	// During the dial, Ask may have kept a connection, or the address may have moved.
	if e.closed || e.kept[id] != nil || serverID(r) != id {
		conn.Close()
		return
	}
	e.kept[id] = newKeptConn(conn, time.Time{})
}

// lend returns the kept connection to a server, and whether there is one. It may have several borrowers at once.
func (e *endpoint) lend(id string) (backend.Conn, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	k, ok := e.kept[id]
	loan, end := context.WithCancel(context.Background())
	return borrowedConn{kept: k, wg: e.wg, ended: loan.Done(), end: end}, ok
}

// borrowedConn is a kept connection on loan. Close ends only the loan. A batch is sent only in Receive, so that the
// batches of different borrowers do not interleave.
type borrowedConn struct {
	kept  *keptConn
	wg    *sync.WaitGroup
	ended <-chan struct{}
	end   func()
}

func (borrowedConn) Send([]backend.Call) {}

func (l borrowedConn) Receive(calls []backend.Call, replies []backend.Reply) error {
	select {
	case l.kept.sem <- struct{}{}:
	case <-l.ended:
		return net.ErrClosed
	}

	// The replies must be read even if the borrower leaves, or the next borrower would get them. So a goroutine runs
	// the batch, on slices of its own.
	calls = slices.Clone(calls)
	got := make([]backend.Reply, len(calls))
	done := make(chan error, 1)
	l.wg.Go(func() {
		defer func() { <-l.kept.sem }()
		done <- backend.Do(l.kept.Conn, calls, got)
	})

	select {
	case err := <-done:
		copy(replies, got)
		return err
	case <-l.ended:
		return net.ErrClosed
	}
}

func (l borrowedConn) Close() { l.end() }

func (e *endpoint) close() {
	e.mu.Lock()
	defer e.mu.Unlock()

	e.closed = true
	for _, k := range e.kept {
		k.Close()
	}
}

// CloseSpares closes the kept connections, which a Locker without leases does not need.
func (a *Address) CloseSpares() {
	e := a.endpoint
	e.mu.Lock()
	defer e.mu.Unlock()

	for _, k := range e.kept {
		k.Close()
	}
	clear(e.kept)
}
