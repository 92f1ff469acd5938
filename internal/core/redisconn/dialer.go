package redisconn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// Dialer connects pipelines to one server. Each connection is a go-redis
// client of its own with a pool of one: a pool answers from a cached error
// after PoolSize failed dials and probes once a second, and a pipeline has to know
// at once.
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
		o.CredentialsProviderContext = ofNow(opt.StreamingCredentialsProvider)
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

// ofNow asks a provider whose credentials are renewed for those of now, with each connection.
// One that outlives them is ended by its server, and the pipeline connects again.
func ofNow(p auth.StreamingCredentialsProvider) func(context.Context) (string, string, error) {
	return func(context.Context) (username, password string, err error) {
		credentials, unsubscribe, err := p.Subscribe(&deafListener{})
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

// deafListener is told of new credentials, and has no use for them.
type deafListener struct{ _ byte } // not empty, so that each has an address of its own

func (*deafListener) OnNext(auth.Credentials) {}

func (*deafListener) OnError(error) {}

// Where is the address alone: two databases of one server are one server.
func (d *Dialer) Where() string { return d.Options.Network + " " + d.Options.Addr }

// Node is the name that messages give the server.
func (d *Dialer) Node() string { return d.name }

// DB is the number of the database.
func (d *Dialer) DB() int { return d.Options.DB }

// named are the options of one connection. go-redis gives a connection its name in
// the handshake, and a server that has no CLIENT, or a user who may not call it,
// would never be connected; a lock does without the name.
func (d *Dialer) named(timeout time.Duration) redis.Options {
	opt := d.Options
	opt.DialTimeout, opt.ReadTimeout, opt.WriteTimeout, opt.PoolTimeout = timeout, timeout, timeout, timeout
	name, greet := opt.ClientName, opt.OnConnect
	opt.ClientName = ""
	opt.OnConnect = func(ctx context.Context, cn *redis.Conn) error {
		if err := cn.ClientSetName(ctx, name).Err(); err != nil && !isRefusal(err) {
			return err
		}
		if greet == nil {
			return nil
		}
		if err := greet(ctx, cn); err != nil {
			return err
		}
		if err := cn.Hello(ctx, 2, "", "", "").Err(); err != nil && !isRefusal(err) { // it may have said HELLO 3
			return err
		}
		return nil
	}
	return opt
}

// Dial connects, authenticates and selects the database.
func (d *Dialer) Dial(timeout time.Duration) (backend.Conn, error) {
	opt := d.named(timeout)
	c := &Conn{timeout: timeout}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := c.connect(ctx, &opt); err != nil {
		return nil, err
	}
	opt.Dialer = c.handOver
	// go-redis unwraps a refusal of the handshake, so that it looks like PING's;
	// OnConnect runs where the handshake is done.
	greet := opt.OnConnect
	opt.OnConnect = func(ctx context.Context, cn *redis.Conn) error {
		err := greet(ctx, cn)
		c.ready = err == nil
		return err
	}
	client := redis.NewClient(&opt)
	c.client, c.Redis = client, client.Conn()
	// The first command dials and says HELLO, AUTH and SELECT on the way. That a
	// user may not PING is no harm.
	err := backend.WithoutArgs(c.Redis.Ping(ctx).Err())
	if err != nil && (!c.ready || !redis.HasErrorPrefix(err, "NOPERM")) {
		c.Close()
		if !c.ready {
			err = d.hungUp(ctx, err)
		}
		return nil, err
	}
	c.allowSpinning()
	return c, nil
}

// SealedElsewhere are the other databases of the server that have a seal at the key, as
// far as the user may look there.
func (d *Dialer) SealedElsewhere(key string, timeout time.Duration) (dbs []int) {
	conn, err := d.Dial(timeout)
	if err != nil {
		return nil
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c := conn.(*Conn).Redis
	info, _ := c.Info(ctx, "keyspace").Result()
	for line := range strings.Lines(info) {
		var db int
		if _, err := fmt.Sscanf(line, "db%d:", &db); err != nil || db == d.Options.DB {
			continue
		}
		if c.Select(ctx, db).Err() == nil && c.Exists(ctx, key).Val() > 0 {
			dbs = append(dbs, db)
		}
	}
	return dbs
}

// connect makes the connection that the client will find. A pool that cannot
// dial says so in a log of its own, at every probe of a node that is down.
func (c *Conn) connect(ctx context.Context, opt *redis.Options) error {
	nc, err := dialerOf(opt)(ctx, opt.Network, opt.Addr)
	c.net = nc // what batches are written to, and what Close ends under one
	if err != nil && opt.Network == "unix" {
		return noSocket(err)
	}
	if diag.IsTimeout(err) && opt.TLSConfig != nil {
		return &diag.Hinted{Err: err, Do: "see whether it hangs or is cut off, or speaks no TLS on its port, where it waits for more: then give its TLS port, or use redis://"}
	}
	return noServer(err)
}

// handOver is the client's dialer: it gives the connection, once. A client that
// asks again, or after Close, gets it closed: an error would go to go-redis's
// own log, a line each time.
func (c *Conn) handOver(context.Context, string, string) (net.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.given {
		_ = c.net.Close()
	}
	c.given = true
	return c.net, nil
}

// isRefusal tells what the server said from what befell the connection.
func isRefusal(err error) bool {
	var refusal redis.Error
	return errors.As(err, &refusal)
}
