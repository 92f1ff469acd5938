package nodes_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

var probingLockers = flag.Int("lockers", 0, "measure what the probes of this many Lockers cost a server")

// With -v this prints a table of docs/design/addresses.md.
func TestProbeCost(t *testing.T) {
	if *probingLockers == 0 {
		t.Skip("a measurement: run it with -lockers 1000")
	}
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	ecdsaKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)

	for _, c := range []probedServer{
		{"TCP", nil, false}, {"ECDSA", ecdsaKey, false}, {"ECDSA resumed", ecdsaKey, true}, {"RSA", rsaKey, false}, {"RSA resumed", rsaKey, true},
	} {
		t.Run(c.name+"/alone", func(t *testing.T) { c.measure(t, 0) })
		t.Run(c.name+"/replica", func(t *testing.T) { c.measure(t, 1) })
	}
}

type probedServer struct {
	name   string
	key    crypto.Signer // nil for no TLS
	resume bool          // each client has a ClientSessionCache
}

// start returns a server, and the address and TLS settings of its clients.
func (c probedServer) start(t *testing.T) (*redisproc.Server, string, *tls.Config) {
	if c.key == nil {
		s := redistest.Start(t, 1, redisproc.Options{})[0]
		return s, s.Addr(), nil
	}
	template := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, c.key.Public(), c.key)
	require.NoError(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(c.key)
	require.NoError(t, err)
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	file, port, roots := filepath.Join(t.TempDir(), "server.pem"), redistest.ReservePort(t), x509.NewCertPool()
	require.NoError(t, os.WriteFile(file, both, 0o600))
	require.True(t, roots.AppendCertsFromPEM(both))
	args := []string{"--tls-port", port, "--tls-cert-file", file, "--tls-key-file", file, "--tls-auth-clients", "no"}
	return redistest.Start(t, 1, redisproc.Options{Args: args})[0], "127.0.0.1:" + port, &tls.Config{RootCAs: roots}
}

// measure lets each Locker acquire and release a lock of its own once a second.
func (c probedServer) measure(t *testing.T, replicas int) {
	const ramp, window = 6 * time.Second, 15 * time.Second
	server, addr, secure := c.start(t)
	admin := redistest.Admin(t, server).WithTimeout(redisproc.Patience) // an overloaded server is a result, too
	require.NoError(t, admin.ConfigSet(t.Context(), "repl-diskless-sync-delay", "0").Err())
	for _, r := range redistest.Start(t, replicas, redisproc.Options{}) {
		locktest.MakeReplica(t, redistest.Admin(t, r), server)
	}

	// Without them the first Lockers would find few connections, and stay uncounted for a minute.
	pools := redistest.Others{Idle: redistest.Crowd.Idle}
	pools.Join(t, server)

	var lockers []*redlock.Locker
	var granted, failed, resumed atomic.Int64
	var callers sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer callers.Wait()
	defer stop()

	for i := range *probingLockers {
		opt := &redis.Options{Addr: addr, TLSConfig: secure.Clone()}
		if c.resume {
			opt.TLSConfig.ClientSessionCache = tls.NewLRUClientSessionCache(0)
			opt.TLSConfig.VerifyConnection = func(s tls.ConnectionState) error {
				if s.DidResume {
					resumed.Add(1)
				}
				return nil
			}
		}
		l, err := redlock.New([]redlock.Node{redlock.Master(opt)}, locktest.NoLog)
		require.NoError(t, err)
		if i == 0 {
			require.NoError(t, l.InitForce(ctx))
		}
		lockers = append(lockers, l)
		callers.Go(func() {
			defer l.Close()
			time.Sleep(ramp * time.Duration(i) / time.Duration(*probingLockers))
			for tick := time.Tick(time.Second); ctx.Err() == nil; <-tick {
				if l.Do(ctx, fmt.Sprint(i), func(context.Context) error { granted.Add(1); return nil }, redlock.WithWait(0)) != nil {
					failed.Add(1)
				}
			}
		})
	}

	read := func() map[string]float64 {
		info, err := admin.Info(ctx).Result()
		require.NoError(t, err)
		now := map[string]float64{"granted": float64(granted.Load()), "failed": float64(failed.Load()), "resumed": float64(resumed.Load())}
		for _, field := range []string{"used_cpu_sys", "used_cpu_user", "total_connections_received", "connected_clients", "server_time_usec"} {
			now[field], err = strconv.ParseFloat(redistest.Info(info, field), 64)
			require.NoError(t, err)
		}
		return now
	}

	time.Sleep(ramp + backend.CountPeriod) // all have counted one another
	before := read()
	time.Sleep(window)
	after := read()

	crowded := len(slices.DeleteFunc(lockers, func(l *redlock.Locker) bool { return !isCrowded(l) }))
	rate := func(field string) float64 {
		return 1e6 * (after[field] - before[field]) / (after["server_time_usec"] - before["server_time_usec"])
	}
	t.Logf("%s: %.1f %% of a core, %.0f connections/s (%.0f resumed), %.0f open, %.0f locks/s, %.1f failures/s, %d Lockers share", t.Name(),
		100*(rate("used_cpu_sys")+rate("used_cpu_user")), rate("total_connections_received"), rate("resumed"), after["connected_clients"]-float64(pools.Idle),
		rate("granted"), rate("failed"), crowded)
}
