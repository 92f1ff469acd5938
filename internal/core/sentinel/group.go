package sentinel

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// MaxSentinels limits both the configured sentinels and the discovered ones.
const MaxSentinels = 16

// Group is the configuration of a Sentinel group. The run-time state is in each Locker's [Watch].
type Group struct {
	Name     string
	Addrs    []string // the configured sentinels (seeds)
	Database int
	Wire     Wire

	// These are set for a failover client, in place of Name and Addrs.
	client *knownClient
	hellos backend.Listener // the server that the client leads to
}

// Wire connects to sentinels and masters, through go-redis or a fake. The timeout applies to each request.
type Wire interface {
	// Ask queries the sentinel at addr about the named group. Calls for the same address overlap only if one is late.
	Ask(ctx context.Context, addr, name string, timeout time.Duration) (Report, error)
	// Listen subscribes to the failover announcements of the sentinel at addr.
	Listen(ctx context.Context, addr string, timeout time.Duration) (backend.Subscription, error)
	// Dial connects to the master at addr.
	Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error)
	// ListenMaster subscribes to a channel of the master at addr.
	ListenMaster(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error)
}

// Node returns the group's URL, in the form that ParseNodes accepts, or the name of a failover client.
func (g *Group) Node() string {
	if g.client != nil {
		return g.client.name
	}

	s := fmt.Sprintf("redis+sentinel://%s/%s", strings.Join(g.Addrs, ","), g.Name)
	if g.Database != 0 {
		s += fmt.Sprintf("?db=%d", g.Database)
	}
	return s
}

// DB returns the master's database number, which is part of the seal.
func (g *Group) DB() int { return g.Database }

// Lag returns how long a replaced master may continue to grant locks.
func (g *Group) Lag() time.Duration { return trust.DeposedFor }

// Dial always fails. It only implements backend.Dialer; a Locker dials through its Watch.
func (g *Group) Dial(context.Context, time.Duration) (backend.Conn, error) {
	return nil, diag.Wrong("node "+g.Node(), "", "is a group, whose master is dialled by a Locker's watch")
}
