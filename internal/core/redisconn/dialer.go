package redisconn

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// Dialer connects to one server. It is safe for concurrent use.
type Dialer struct {
	Options redis.Options
	// LookupTime is added to the time limit of Options.Dialer. It is set if that function belongs to a go-redis
	// failover client, which waits for its sentinels first.
	LookupTime time.Duration

	name   string
	shared *Shared
}

// New returns a Dialer for the server in opt. It copies only the [ServerOptions].
func New(opt *redis.Options) *Dialer {
	d := &Dialer{shared: new(Shared), Options: ServerOptions(opt)}
	o := &d.Options
	if provider := o.StreamingCredentialsProvider; provider != nil {
		o.CredentialsProviderContext = currentCredentials(provider)
		o.StreamingCredentialsProvider = nil
	}

	if o.Addr == "" {
		o.Addr = "localhost:6379"
	}
	if o.Network == "" {
		o.Network = "tcp"
		if o.Addr[0] == '/' {
			o.Network = "unix"
		}
	}
	if o.ClientName == "" {
		o.ClientName = "redlock"
	}
	setForOneConnection(o) // for callers that make a go-redis client from d.Options

	d.name = o.Addr
	if o.Network == "unix" {
		d.name = "unix:" + o.Addr
	}
	if o.DB != 0 {
		d.name = fmt.Sprintf("%s/%d", d.name, o.DB)
	}
	return d
}

// Sharing returns a copy of d that uses shared. Sentinel groups and Clusters make a Dialer for each connection, and
// would otherwise forget which addresses have answered and which callbacks hang.
func (d *Dialer) Sharing(shared *Shared) *Dialer {
	return &Dialer{Options: d.Options, LookupTime: d.LookupTime, name: d.name, shared: shared}
}

// Where returns the server's network and address, by which a server that is listed twice is recognized. It omits the
// database, since two databases on one server are not independent nodes.
func (d *Dialer) Where() string { return d.Options.Network + " " + d.Options.Addr }

// Node returns the server's name for messages.
func (d *Dialer) Node() string { return d.name }

// DB returns the database number.
func (d *Dialer) DB() int { return d.Options.DB }

// Dial connects, authenticates and selects the database. If ctx has overtime, so has every later batch on the Conn.
func (d *Dialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	s, err := d.connect(ctx, timeout, nothingMore)
	if err != nil {
		return nil, err
	}

	// go-redis has done its part, and the Conn speaks the protocol itself from here on.
	s.login.end()
	c := newConn(s.bare(), s.paced, hedge.Limit(ctx, timeout))
	c.name = s.name
	c.explainHangUp = func(err error) error { return d.explainHangUp(context.Background(), timeout, err) }
	return c, nil
}

func nothingMore(*socket) error { return nil }

// Client is a connection that runs commands through go-redis, for sentinels and Locker.Check. It carries no locks. Only
// one goroutine at a time may use it, and it never reconnects.
type Client struct {
	socket *socket
}

// Connect connects as Dial does.
func (d *Dialer) Connect(ctx context.Context, timeout time.Duration) (*Client, error) {
	s, err := d.connect(ctx, timeout, nothingMore)
	if err != nil {
		return nil, err
	}
	return &Client{socket: s}, nil
}

// Run sends commands in one batch, and stores each result in its command. It returns the first error of a command, or
// the connection's error. A timeout, or the end of ctx, closes the connection.
func (c *Client) Run(ctx context.Context, commands ...redis.Cmder) error {
	s := c.socket
	first := c.socket.name != ""
	pipe := s.login.commands.Pipeline()
	_ = pipe.BatchProcess(ctx, commands...) // only queues the commands; Exec returns their errors

	// The client name is sent with the first batch, which saves a round trip.
	name := redis.NewStatusCmd(ctx, "client", "setname", s.name)
	s.name = ""
	if first {
		_ = pipe.Process(ctx, name)
	}

	// go-redis sets no deadlines on this connection, so only closing it ends the wait.
	request, timer := hedge.NewTimer(ctx)
	timer.Expect(s.paced.timeout, s.paced.late)
	keepOpen := context.AfterFunc(request, s.hangUp)
	_, err := pipe.Exec(ctx)
	if !keepOpen() {
		err = context.Cause(request)
	}
	timer.Stop()

	err = backend.WithoutArgs(err)
	switch {
	case name.Err() != nil && !slices.ContainsFunc(commands, func(c redis.Cmder) bool { return c.Err() != nil }):
		return unlessRefused(err) // only CLIENT SETNAME failed, and locks work without the name
	case first:
		return s.dialer.explainHangUp(ctx, s.paced.timeout, err)
	}
	return err
}

// Close closes the connection, even during a Run.
func (c *Client) Close() { c.socket.close() }

// SealedElsewhere returns the server's other databases in which the seal's key exists. Locker.Check warns about them,
// since clients of different databases do not exclude each other. If it could not check all databases, it also returns
// the first error.
func (d *Dialer) SealedElsewhere(ctx context.Context, key string, timeout time.Duration) (dbs []int, err error) {
	c, err := d.Connect(ctx, timeout)
	if err != nil {
		return nil, err
	}
	defer c.Close()

	info := redis.NewStringCmd(ctx, "info", "keyspace")
	err = c.Run(ctx, info)
	for line := range strings.Lines(info.Val()) {
		var db int
		if _, err := fmt.Sscanf(line, "db%d:", &db); err != nil || db == d.Options.DB {
			continue
		}

		exists := redis.NewIntCmd(ctx, "exists", key)
		if why := c.Run(ctx, redis.NewStatusCmd(ctx, "select", db), exists); why != nil {
			err = cmp.Or(err, why)
		} else if exists.Val() > 0 {
			dbs = append(dbs, db)
		}
	}
	return dbs, err
}
