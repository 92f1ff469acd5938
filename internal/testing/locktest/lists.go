package locktest

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
)

// otherServers begins the warning of clients that vote on other servers.
const otherServers = "redlock: another client votes on other servers"

// ListHost is a process with a list of its own, which holds a name of its own and keeps what it logs.
type ListHost struct {
	*redlock.Locker
	mu  sync.Mutex
	log bytes.Buffer
}

func (h *ListHost) Write(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.log.Write(p)
}

// Said is what was logged so far.
func (h *ListHost) Said() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.log.String()
}

// Warned takes what was logged so far, and says whether other servers were in it.
func (h *ListHost) Warned() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.log.Reset()
	return strings.Contains(h.log.String(), otherServers)
}

// NewListHost is a Locker whose log is kept.
func NewListHost(t *testing.T, nodes []redlock.Node, opts ...redlock.Option) *ListHost {
	t.Helper()
	h := new(ListHost)
	l, err := redlock.New(nodes, append([]redlock.Option{redlock.WithLogger(slog.New(slog.NewTextHandler(h, nil)))}, opts...)...)
	require.NoError(t, err)
	h.Locker = l
	t.Cleanup(func() { _ = l.Close() })
	return h
}

// NodesAt are the Nodes of those servers, in this order.
func NodesAt(mems []*memnode.Node, list ...int) (nodes []redlock.Node) {
	for _, i := range list {
		nodes = append(nodes, redlock.NodeOver(mems[i].Dialer()))
	}
	return nodes
}

// cut is a node that one client cannot reach.
type cut struct{ backend.Dialer }

func (cut) Dial(context.Context, time.Duration) (backend.Conn, error) {
	return nil, errors.New("no route to host")
}

// ListOf makes Nodes of some servers; those in lost cannot be reached through them.
func ListOf(mems []*memnode.Node, which []int, lost ...int) (nodes []redlock.Node) {
	for _, i := range which {
		n := redlock.NodeOver(mems[i].Dialer())
		for _, j := range lost {
			if i == j {
				SetDialer(&n, cut{DialerOf(n)})
			}
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// OverList is a client with a list and its version.
func OverList(t *testing.T, nodes []redlock.Node, version int, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	opts = append([]redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithListVersion(version)}, opts...)
	l, err := redlock.New(nodes, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}
