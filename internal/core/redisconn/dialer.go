package redisconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// Dialer connects to one server. Each connection has a go-redis client of its own, with a pool of one: a pool
// answers from a cached error after PoolSize failed dials and probes once a second, and a pipeline has to know at once.
type Dialer struct {
	Options redis.Options
	name    string
}

// New takes of the options only those that say how a server is reached: the others are about
// a pool, and may not work for a single connection.
func New(opt *redis.Options) *Dialer {
	d := &Dialer{Options: redis.Options{
		Network: opt.Network, Addr: opt.Addr, Dialer: opt.Dialer, TLSConfig: opt.TLSConfig,
		Username: opt.Username, Password: opt.Password, DB: opt.DB,
		CredentialsProvider: opt.CredentialsProvider, CredentialsProviderContext: opt.CredentialsProviderContext,
		ClientName: opt.ClientName, OnConnect: opt.OnConnect,
		ReadBufferSize: opt.ReadBufferSize, WriteBufferSize: opt.WriteBufferSize,
	}}
	o := &d.Options
	if opt.StreamingCredentialsProvider != nil {
		o.CredentialsProviderContext = currentCredentials(opt.StreamingCredentialsProvider)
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
	o.Protocol = 2 // what resp.go speaks
	o.MaxRetries, o.DialerRetries = -1, 1
	o.ContextTimeoutEnabled = true
	o.DisableIdentity = true
	o.PoolSize = 1
	o.PipelinePoolSize = -1
	o.ConnMaxIdleTime, o.ConnMaxLifetime = -1, -1
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	d.name = o.Addr
	if o.Network == "unix" {
		d.name = "unix:" + o.Addr
	}
	if o.DB != 0 {
		d.name = fmt.Sprintf("%s/%d", d.name, o.DB)
	}
	return d
}

// currentCredentials asks a provider whose credentials are renewed for those of now, with each connection.
// One that outlives them is ended by its server, and the pipeline connects again.
func currentCredentials(p auth.StreamingCredentialsProvider) func(context.Context) (string, string, error) {
	return func(context.Context) (username, password string, err error) {
		credentials, unsubscribe, err := p.Subscribe(&noopListener{})
		if err != nil {
			return "", "", err
		}
		if unsubscribe != nil {
			defer func() { err = errors.Join(err, unsubscribe()) }()
		}
		username, password = credentials.BasicAuth()
		return username, password, nil
	}
}

// noopListener is told of new credentials, and has no use for them.
type noopListener struct{ _ byte } // not empty, so that each has an address of its own

func (*noopListener) OnNext(auth.Credentials) {}

func (*noopListener) OnError(error) {}

// Where is the address alone: two databases of one server are one server.
func (d *Dialer) Where() string { return d.Options.Network + " " + d.Options.Addr }

// Node is the name that messages give the server.
func (d *Dialer) Node() string { return d.name }

// DB is the number of the database.
func (d *Dialer) DB() int { return d.Options.DB }

// errHandshakeDone stops go-redis behind its handshake. It shakes hands only for a command, which would cost a round
// trip of its own.
var errHandshakeDone = errors.New("redlock: the handshake is done")

// Dial connects, authenticates and selects the database.
func (d *Dialer) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	s, err := d.open(ctx, timeout)
	if err != nil {
		return nil, err
	}
	done := false
	client := s.client(func(context.Context, *redis.Conn) error {
		done = true
		s.keep()
		return errHandshakeDone
	})
	err = s.runHandshake(ctx, func(ctx context.Context) error { return client.Ping(ctx).Err() })
	_ = client.Close()
	explain := func(err error) error { return d.explainHangUp(ctx, timeout, err) }
	if !done || ctx.Err() != nil {
		s.hangUp()
		return nil, cmp.Or(ctx.Err(), explain(err))
	}
	c := newConn(s.detach(), s.paced, timeout)
	c.name, c.explainHangUp = s.name, explain
	return c, nil
}

// Client is a connection that runs go-redis' own commands, for what is not on the way of a lock. It is used by one
// goroutine at a time, and never reconnects.
type Client struct {
	socket *socket
	client *redis.Client
	conn   *redis.Conn
	used   bool
}

// Connect opens a connection. Its handshake goes with the first commands.
func (d *Dialer) Connect(ctx context.Context, timeout time.Duration) (*Client, error) {
	s, err := d.open(ctx, timeout)
	if err != nil {
		return nil, err
	}
	client := s.client(nil)
	return &Client{socket: s, client: client, conn: client.Conn()}, nil
}

// Run sends commands in one batch. Each has its own result, and the error is the first of them, or that of the
// connection. The end of ctx closes the connection.
func (c *Client) Run(ctx context.Context, commands ...redis.Cmder) error {
	s, first := c.socket, !c.used
	c.used = true
	err := s.runHandshake(ctx, func(ctx context.Context) error {
		pipe := c.conn.Pipeline()
		_ = pipe.BatchProcess(ctx, commands...)
		name := redis.NewStatusCmd(ctx, "client", "setname", s.name)
		if first && s.dialer.Options.OnConnect == nil {
			_ = pipe.Process(ctx, name)
		}
		_, err := pipe.Exec(ctx)
		if name.Err() != nil && !slices.ContainsFunc(commands, func(c redis.Cmder) bool { return c.Err() != nil }) {
			return unlessRefused(err) // a lock does without the name
		}
		return err
	})
	if first && err != nil {
		return s.dialer.explainHangUp(ctx, s.timeout, err)
	}
	return err
}

// Close ends the connection, also under a Run.
func (c *Client) Close() {
	c.socket.hangUp()
	_ = c.client.Close()
}

// SealedElsewhere returns the other databases of the server that have a seal at the key, and why it could not look
// into all of them.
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
