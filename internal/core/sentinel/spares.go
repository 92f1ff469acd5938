package sentinel

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file keeps the last probe's connection to each server behind an address, its spare. Once the server is replaced, nothing
// else reaches it: to ask whether it has stepped down, and to make its seal stale if not.

// spares are those of one address. They are safe for concurrent use.
type spares struct {
	keepFor time.Duration // how long the connection to an old master may be needed
	wg      *sync.WaitGroup

	mu        sync.Mutex
	of        map[string]*spare // by server ID
	currentID string
	isClosed  bool
}

type spare struct {
	backend.Conn
	sem         chan struct{} // admits one borrower at a time
	lastCurrent time.Time     // when the connection was kept, or the address was seen to have moved on
}

// keep records id as the current server and conn, which may be nil, as its spare. It closes the previous one, and those to servers
// that were replaced more than keepFor ago.
func (s *spares) keep(id string, conn backend.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if k := s.of[s.currentID]; k != nil {
		k.lastCurrent = time.Now() // an idle client notices a failover late, and needs the old master from then on
	}
	s.currentID = id

	for other, k := range s.of {
		if other == id || time.Since(k.lastCurrent) > s.keepFor {
			k.Close()
			delete(s.of, other)
		}
	}

	switch {
	case conn == nil:
	case s.isClosed:
		conn.Close()
	default:
		s.of[id] = &spare{Conn: conn, sem: make(chan struct{}, 1), lastCurrent: time.Now()}
	}
}

// lend is a dialFunc that returns the spare of the server id. It may have several borrowers at once.
func (s *spares) lend(_ context.Context, id string, _ time.Duration) (backend.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.of[id] == nil {
		return nil, errors.New("there is no connection left to the old master")
	}
	loan, end := context.WithCancel(context.Background())
	return borrowedConn{kept: s.of[id], wg: s.wg, ended: loan.Done(), end: end}, nil
}

// close closes all spares, and if isFinal is set also later ones.
func (s *spares) close(isFinal bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, k := range s.of {
		k.Close()
	}
	clear(s.of)
	s.isClosed = s.isClosed || isFinal
}

// borrowedConn is a spare on loan. Close ends only the loan. A batch is sent only in Receive, so that the
// batches of different borrowers do not interleave.
type borrowedConn struct {
	kept  *spare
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
