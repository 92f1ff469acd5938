package redisconn

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// dropping dials, where packets to some addresses are dropped.
func dropping(way ...string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		if slices.Contains(way, addr) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if addr == "refused" {
			return nil, errors.New("connection refused")
		}
		time.Sleep(time.Millisecond)
		conn, other := net.Pipe()
		return conn, other.Close()
	}
}

func TestDial_TriesTheNextAddressWhileOneIsSilent(t *testing.T) {
	const timeout = 250 * time.Millisecond
	for name, c := range map[string]struct {
		addrs  []string
		within time.Duration
		fails  bool
	}{
		"one":                 {[]string{"good"}, time.Millisecond, false},
		"the first is silent": {[]string{"silent", "good"}, timeout/4 + time.Millisecond, false},
		"only the last":       {[]string{"silent", "silent2", "silent3", "good"}, timeout/2 + time.Millisecond, false},
		"the first refuses":   {[]string{"refused", "good"}, time.Millisecond, false},
		"all refuse":          {[]string{"refused", "refused"}, 0, true},
		"all are silent":      {[]string{"silent", "silent2"}, timeout, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()

				start := time.Now()
				conn, err := race(ctx, timeout/2/time.Duration(len(c.addrs)), c.addrs, dropping("silent", "silent2", "silent3"))
				require.LessOrEqual(t, time.Since(start), c.within)
				if c.fails {
					require.Error(t, err)
					return
				}
				require.NoError(t, err)
				require.NoError(t, conn.Close())
			})
		})
	}
}

// provider hands out credentials that are renewed, as managed servers want them.
type provider struct {
	auth.StreamingCredentialsProvider
	subscribed, ended int
}

func (p *provider) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	p.subscribed++
	return auth.NewBasicCredentials("default", "token"), func() error { p.ended++; return nil }, nil
}

// Dial logs in with the credentials of a streaming provider. It subscribes once, and leaves no subscription behind.
func TestStreamingProvider_LogsInAndIsUnsubscribed(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	require.NoError(t, redistest.Admin(t, s).ConfigSet(t.Context(), "requirepass", "token").Err())
	var p provider
	conn, err := New(&redis.Options{Addr: s.Addr(), StreamingCredentialsProvider: &p}).Dial(t.Context(), 5*time.Second)
	require.NoError(t, err)
	conn.Close()
	require.Equal(t, 1, p.subscribed)
	require.Equal(t, 1, p.ended)
}

// slowResolver is a DNS server that knows every name as 127.0.0.1, after a time.
func slowResolver(after time.Duration) *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		here, there := net.Pipe()
		go func() {
			defer there.Close()
			query := make([]byte, 512)
			if _, err := there.Read(query); err != nil {
				return
			}
			select {
			case <-time.After(after):
				there.Write(answerDNS(query[2:]))
			case <-ctx.Done():
			}
		}()
		return here, nil
	}}
}

// answerDNS returns the answer to a query, behind its length as on a stream.
func answerDNS(query []byte) []byte {
	const header, typeA = 12, 1
	end := header + bytes.IndexByte(query[header:], 0) + 5 // the name, its type and its class
	answer := slices.Concat(query[:2], []byte{0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, query[header:end])
	if query[end-3] == typeA {
		answer[7] = 1
		answer = append(answer, 0xc0, header, 0, typeA, 0, 1, 0, 0, 0, 60, 0, 4, 127, 0, 0, 1)
	}
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(answer))), answer...)
}

// With the ndots:5 of Kubernetes a name takes five look-ups. The search list is the machine's, so here one answer takes
// the time of five.
func TestDial_GivesTheResolverItsOwnTimeout(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	own := net.DefaultResolver
	net.DefaultResolver = slowResolver(5 * 60 * time.Millisecond)
	defer func() { net.DefaultResolver = own }()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	conn, err := dial(t.Context(), &redis.Options{Network: "tcp", Addr: "redis.test.:" + port}, 250*time.Millisecond)
	require.NoError(t, err)
	require.Equal(t, l.Addr().String(), conn.RemoteAddr().String())
	require.NoError(t, conn.Close())
}

func TestDial_GivesACustomDialerItsOwnTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := &redis.Options{Dialer: func(ctx context.Context, _, addr string) (net.Conn, error) { return dropping(addr)(ctx, addr) }}
		for timeout, want := range map[time.Duration]time.Duration{time.Millisecond: minLookupTime, time.Second: lookupSteps * time.Second} {
			began := time.Now()
			_, err := New(silent).Dial(t.Context(), timeout)
			require.True(t, diag.IsTimeout(err), "%v", err)
			require.Equal(t, want, time.Since(began))
		}
	})
}

// A resolver asks the next name server after 5 s. This one answers sooner, but later than a Dialer would have to.
func TestAResolverGetsMoreTimeThanADialer(t *testing.T) {
	testmain.Long(t)
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	own := net.DefaultResolver
	net.DefaultResolver = slowResolver(minLookupTime + 200*time.Millisecond)
	defer func() { net.DefaultResolver = own }()
	_, port, _ := net.SplitHostPort(s.Addr())
	conn, err := dial(t.Context(), &redis.Options{Network: "tcp", Addr: "redis.test.:" + port}, 250*time.Millisecond)
	require.NoError(t, err)
	require.NoError(t, conn.Close())
}
