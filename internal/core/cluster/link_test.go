package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/locate"
)

const (
	masterAddr = "10.0.0.1:7000"
	// slowAnswer is longer than a look-up is fresh.
	slowAnswer = 3 * locate.LookupTTL
)

// slowMaster is a Cluster of one master, which is slow to answer CLUSTER NODES. Its epoch counts how often it was asked.
type slowMaster struct {
	clusterWire
	dialTakes time.Duration
	dialErr   error
	hangs     atomic.Bool // no batch is answered
	breaks    atomic.Bool // every batch ends its connection

	asked, dials, open atomic.Int64
}

func (m *slowMaster) Dial(ctx context.Context, _ string, timeout time.Duration) (backend.Conn, error) {
	m.dials.Add(1)
	select {
	case <-time.After(m.dialTakes):
	case <-ctx.Done():
	}
	if err := cmp.Or(ctx.Err(), m.dialErr); err != nil {
		return nil, err
	}
	m.open.Add(1)
	return &masterConn{m: m, timeout: timeout, closed: make(chan struct{})}, nil
}

// masterConn answers every call with its key, and insists on the rules of a backend.Conn.
type masterConn struct {
	m       *slowMaster
	timeout time.Duration
	stale   atomic.Bool // the server has closed it
	closed  chan struct{}
	once    sync.Once

	mu  sync.Mutex
	out []*backend.Call // the first of each batch
}

func (c *masterConn) Send(calls []backend.Call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = append(c.out, &calls[0])
	if len(c.out) > backend.MaxBatches {
		panic("too many batches are in flight")
	}
}

func (c *masterConn) received(calls []backend.Call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.out[0] != &calls[0] {
		panic("the batch is not the oldest one")
	}
	c.out = c.out[1:]
}

func (c *masterConn) Receive(calls []backend.Call, replies []backend.Reply) (err error) {
	defer c.received(calls)
	var takes time.Duration
	switch {
	case c.stale.Load() || c.m.breaks.Load():
		return io.EOF
	case c.m.hangs.Load():
		takes = c.timeout
		err = os.ErrDeadlineExceeded
	case calls[0].Op == backend.Members:
		takes = slowAnswer
	}
	select {
	case <-time.After(takes):
	case <-c.closed:
		return net.ErrClosed
	}
	for i := 0; err == nil && i < len(calls); i++ {
		replies[i] = backend.Reply{Code: backend.OK, Value: calls[i].Key, Master: true, Replid: "id", Facts: &backend.Facts{Mode: "cluster", RunID: "a"}}
		if calls[i].Op == backend.Members {
			replies[i].Value = fmt.Sprintf("a %s@17000 myself,master - 0 0 %d connected 0-16383\n", masterAddr, c.m.asked.Add(1))
		}
	}
	return err
}

func (c *masterConn) Close() {
	c.once.Do(func() {
		c.m.open.Add(-1)
		close(c.closed)
	})
}

// slowOwners returns Owners of a slowMaster. Their Close has to leave no connection.
func slowOwners(t *testing.T) (*Owners, *slowMaster) {
	w := &slowMaster{}
	f := NewOwners(&Cluster{Addrs: []string{masterAddr}, Votes: 1, Wire: w}, clock.System(), time.Second)
	t.Cleanup(func() {
		f.Unfollow()
		f.Close()
		assert.Zero(t, w.open.Load())
	})
	return f, w
}

// openLink returns a link whose connection check is answered.
func openLink(t *testing.T) (*link, *slowMaster) {
	t.Helper()
	f, w := slowOwners(t)
	l, _, err := f.retain(masterAddr).connect(t.Context())
	require.NoError(t, err)
	require.NoError(t, outcome(l, l.hello))
	return l, w
}

func readTypeOf(key string) []backend.Call { return []backend.Call{{Op: backend.ReadType, Key: key}} }

// Together the senders have more batches than a connection takes, while the first one is slow.
func TestEverySenderOnALinkGetsItsOwnReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := openLink(t)
		l.send([]backend.Call{{Op: backend.Members}})
		var senders sync.WaitGroup
		for k := range Buckets {
			senders.Go(func() {
				var flights []*batch
				for i := range 2 * backend.MaxBatches / Buckets {
					flights = append(flights, l.send(readTypeOf(fmt.Sprint(k, i))))
				}
				for i, f := range flights {
					if assert.NoError(t, outcome(l, f)) {
						assert.Equal(t, fmt.Sprint(k, i), f.replies[0].Value)
					}
				}
			})
		}
		senders.Wait()
	})
}

// A batch that timed out is not repeated, and one that was never sent may be.
func TestALinkThatHangsFailsAllItsBatchesInOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, w := openLink(t)
		w.hangs.Store(true)
		began := time.Now()
		for _, f := range []*batch{l.send(readTypeOf("a")), l.send(readTypeOf("b")), l.send(readTypeOf("c"))} {
			require.ErrorIs(t, outcome(l, f), os.ErrDeadlineExceeded)
		}
		require.Equal(t, time.Second, time.Since(began))
		synctest.Wait() // for a second connection to be given up
		require.ErrorIs(t, outcome(l, l.send(readTypeOf("d"))), net.ErrClosed)
		require.Zero(t, w.open.Load())
	})
}

// The link's reader and the lookup race, so this is played often.
func TestALookupReportsWhyANewLinkHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := slowOwners(t)
		w.breaks.Store(true)
		m := f.retain(masterAddr)
		for range 2000 {
			_, err := m.clusterNodes(t.Context())
			require.ErrorIs(t, err, io.EOF)
		}
	})
}

func TestClosingALinkEndsSendersAndWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, w := openLink(t)
		w.hangs.Store(true)
		var senders sync.WaitGroup
		for range backend.MaxBatches + 2 {
			senders.Go(func() { assert.ErrorIs(t, outcome(l, l.send(readTypeOf("a"))), net.ErrClosed) })
		}
		synctest.Wait()
		began := time.Now()
		l.close()
		senders.Wait()
		require.Zero(t, time.Since(began))
	})
}

// outcome waits for a batch, and returns the error of its connection.
func outcome(l *link, f *batch) error {
	_, err := l.await(f, nil)
	return err
}
