package cluster

import (
	"context"
	"os"
	"reflect"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// This file makes the Dialer for each member. The user's ClusterOptions.NewClient may give each member its own address,
// credentials or TLS settings, so the options are taken from the client that it returns.

// Redis connects to the members of a real Cluster.
type Redis struct {
	Options   redis.Options
	newClient func(*redis.Options) *redis.Client // the user's ClusterOptions.NewClient; nil for none
	shared    redisconn.Shared

	mu      sync.Mutex
	dialers map[string]*redisconn.Dialer // by address; what newClient has made of Options
}

const (
	// maxDialers bounds Redis.dialers in a Cluster whose members keep getting new addresses.
	maxDialers = 1024
	// newClientTime is the least time that callers wait for NewClient, which may ask other servers for a password.
	newClientTime = 2 * time.Second
)

var errNewClientLate = &diag.Hinted{Err: diag.FromCallback("NewClient", os.ErrDeadlineExceeded), Do: "it has not returned: give it a timeout"}

// Dial connects to a member of the Cluster.
func (w *Redis) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	d, err := w.dialer(ctx, addr, timeout)
	if err != nil {
		return nil, err
	}
	return d.Dial(ctx, timeout)
}

// Listen subscribes to a channel on the member at addr.
func (w *Redis) Listen(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error) {
	d, err := w.dialer(ctx, addr, timeout)
	if err != nil {
		return nil, err
	}
	return d.Listen(ctx, channel, timeout)
}

// dialer returns the Dialer for the member at addr. Like go-redis, it calls NewClient for each member, and not for each
// connection.
func (w *Redis) dialer(ctx context.Context, addr string, timeout time.Duration) (*redisconn.Dialer, error) {
	opt := w.Options
	opt.Addr = addr
	if w.newClient == nil {
		return redisconn.New(&opt).Sharing(&w.shared), nil
	}

	d := w.keptDialer(addr)
	if d != nil {
		return d, nil
	}

	// NewClient is the user's code and may hang. The Dialer is stored inside Run, so that one that comes too late for
	// this dial serves the next.
	ctx, timer := hedge.NewTimer(ctx)
	defer timer.Stop()
	timer.Expect(max(timeout, newClientTime), errNewClientLate)
	err := w.shared.Gate.Run(ctx, "NewClient "+addr, func() (err error) {
		d, err = w.callNewClient(&opt)
		if err == nil {
			w.keepDialer(addr, d)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return d, nil
}

// callNewClient returns a Dialer with the options of the client that NewClient makes of opt, and closes that client
// unless it is shared.
func (w *Redis) callNewClient(opt *redis.Options) (*redisconn.Dialer, error) {
	if field := reflect.ValueOf(opt).Elem().FieldByName("NodeAddress"); field.IsValid() {
		field.SetString(opt.Addr) // as go-redis does, in the versions that have the field
	}

	// All members share these settings, and NewClient may change them for this one, as by setting a ServerName.
	opt.TLSConfig = opt.TLSConfig.Clone()
	if shared := opt.MaintNotificationsConfig; shared != nil {
		config := *shared
		opt.MaintNotificationsConfig = &config
	}

	first := *opt
	client := w.newClient(&first)
	if client == nil {
		return nil, diag.Wrong("Cluster", "NewClient", "returned nil; return redis.NewClient(opt)")
	}
	own := *client.Options()

	// A second call shows whose client this is. One that NewClient returns again is the application's too, and must
	// stay open.
	if second := w.newClient(opt); second != client {
		_ = client.Close()
		if second != nil {
			_ = second.Close()
		}
	}

	// go-redis has installed its default dialer, which would not obey the node timeout.
	if w.Options.Dialer == nil && redisconn.IsDefaultDialer(own.Dialer) {
		own.Dialer = nil
	}
	return redisconn.New(&own).Sharing(&w.shared), nil
}

func (w *Redis) keptDialer(addr string) *redisconn.Dialer {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.dialers[addr]
}

func (w *Redis) keepDialer(addr string, d *redisconn.Dialer) {
	w.mu.Lock()
	defer w.mu.Unlock()

	// Forgetting all dialers only makes NewClient run again.
	if w.dialers == nil || len(w.dialers) == maxDialers {
		w.dialers = make(map[string]*redisconn.Dialer)
	}
	w.dialers[addr] = d
}
