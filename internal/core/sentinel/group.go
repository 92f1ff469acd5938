package sentinel

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// MaxSentinels bounds the sentinels that are given, and those that are asked.
const MaxSentinels = 16

// Group says how a Sentinel group is reached. What is at work is a watch of each
// Locker's own.
type Group struct {
	Name     string
	Addrs    []string // of the sentinels, as given
	Database int
	Wire     Wire

	Endpoint backend.Dialer // an address that fails over, which has no sentinels
}

// Wire is how sentinels and masters are reached: go-redis, or a test's. Each request has the timeout.
type Wire interface {
	// Ask asks the sentinel at addr for the group. One question is out to an address at a time.
	Ask(ctx context.Context, addr, name string, timeout time.Duration) (Report, error)
	// Listen hears of switches from the sentinel at addr.
	Listen(ctx context.Context, addr string, timeout time.Duration) (backend.Subscription, error)
	// Dial connects to the master at addr.
	Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error)
	// ListenMaster subscribes to a channel of the master at addr.
	ListenMaster(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error)
}

// Node is the group's address, as ParseNodes reads it.
func (g *Group) Node() string {
	if g.Endpoint != nil {
		return "redis+endpoint://" + g.Name
	}
	s := fmt.Sprintf("redis+sentinel://%s/%s", strings.Join(g.Addrs, ","), g.Name)
	if g.Database != 0 {
		s += fmt.Sprintf("?db=%d", g.Database)
	}
	return s
}

// DB is the database of the master, which is part of the seal.
func (g *Group) DB() int { return g.Database }

// Lag is how long a master that was replaced may go on granting.
func (g *Group) Lag() time.Duration { return node.DeposedFor }

// Dial is for backend.Dialer; a Locker dials through its watch.
func (g *Group) Dial(context.Context, time.Duration) (backend.Conn, error) {
	return nil, diag.Wrong("node "+g.Node(), "", "is a group, whose master is dialled by a Locker's watch")
}
