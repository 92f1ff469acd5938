package nodes_test

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file tests the kinds of ErrConfig, and the errors that a late secret causes.

var configKinds = []error{redlock.ErrDenied, redlock.ErrNoInfo, redlock.ErrTLS, redlock.ErrTopology, redlock.ErrSealed}

// requireKinds requires that err matches ErrConfig and the kinds in want, and no other kind.
func requireKinds(t *testing.T, err error, want ...error) {
	t.Helper()
	require.ErrorIs(t, err, redlock.ErrConfig)
	for _, kind := range configKinds {
		require.Equal(t, slices.Contains(want, kind), errors.Is(err, kind), "%q in: %v", kind, err)
	}

	var details *redlock.ConfigError
	require.ErrorAs(t, err, &details)
}

// overURL returns a Locker for the nodes at one address.
func overURL(t *testing.T, url string, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	nodes, err := redlock.ParseNodes(url)
	require.NoError(t, err)
	return locktest.OverRealGroup(t, nodes, append(opts, locktest.NoLog, redlock.WithNodeTimeout(longEnough))...)
}

// fourKinds is a real deployment of each kind.
type fourKinds struct {
	addrs   map[string]string // by scheme
	servers []*redisproc.Server
	group   *redisproc.Group
	member  string
}

func startFourKinds(t *testing.T) fourKinds {
	t.Helper()
	plain := redistest.Start(t, 2, redisproc.Options{})
	group := locktest.StartGroup(t)
	cluster := locktest.StartCluster(t, 3, 0)
	return fourKinds{
		addrs: map[string]string{
			"redis":          plain[0].Addr(),
			"redis+endpoint": plain[1].Addr(),
			"redis+sentinel": strings.Join(group.Addrs(), ",") + "/" + group.Name,
			"redis+cluster":  strings.Join(cluster.Addrs(), ","),
		},
		servers: slices.Concat(plain, group.Servers(), cluster.Masters),
		group:   group,
		member:  cluster.Masters[0].Addr(),
	}
}

func (f fourKinds) tell(t *testing.T, command string) {
	t.Helper()
	for _, s := range f.servers {
		tellServer(t, s, command)
	}
}

func TestConfigErrorsHaveTheirKinds_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := startFourKinds(t)
	f.tell(t, "acl setuser app on >secret allkeys allchannels +@all")
	f.tell(t, "acl setuser nokeys on >secret ~other:* allchannels +@all")
	f.tell(t, "acl setuser noscripts on >secret allkeys allchannels +@all -@scripting")
	f.tell(t, "acl setuser noinfo on >secret allkeys allchannels +@all -info")

	for scheme, addr := range f.addrs {
		require.NoError(t, overURL(t, scheme+"://"+addr).InitForce(t.Context()))

		for name, c := range map[string]struct {
			user string
			opts []redlock.Option
			want []error
		}{
			"wrong password":  {user: "app:wrong@", want: []error{redlock.ErrDenied}},
			"no such user":    {user: "nobody:secret@", want: []error{redlock.ErrDenied}},
			"other keys":      {user: "nokeys:secret@", want: []error{redlock.ErrDenied}},
			"no scripts":      {user: "noscripts:secret@", want: []error{redlock.ErrDenied}},
			"no INFO":         {user: "noinfo:secret@", want: []error{redlock.ErrNoInfo, redlock.ErrDenied}},
			"another max TTL": {opts: []redlock.Option{redlock.WithMaxTTL(17 * time.Second)}, want: []error{redlock.ErrSealed}},
			"another mode":    {opts: []redlock.Option{redlock.WithBestEffort()}, want: []error{redlock.ErrSealed}},
			"test mode":       {opts: []redlock.Option{redlock.WithUnsafeTestMode()}, want: []error{redlock.ErrSealed}},
		} {
			t.Run(scheme+"/"+name, func(t *testing.T) {
				l := overURL(t, scheme+"://"+c.user+addr, c.opts...)
				_, err := l.TryAcquire(t.Context(), "x")
				requireKinds(t, err, c.want...)
				_, err = l.AcquireShared(t.Context(), "x", redlock.WithQuorumWait(time.Minute))
				requireKinds(t, err, c.want...)
			})
		}

		t.Run(scheme+"/Init", func(t *testing.T) {
			requireKinds(t, overURL(t, scheme+"://app:wrong@"+addr).Init(t.Context()), redlock.ErrDenied)
			requireKinds(t, overURL(t, scheme+"://"+addr, redlock.WithMaxTTL(17*time.Second)).Init(t.Context()), redlock.ErrSealed)
		})
	}

	plain, sentinels := f.addrs["redis"], strings.Join(f.group.Addrs(), ",")
	for name, c := range map[string]struct {
		url  string
		want []error
	}{
		"a sentinel as a server":     {"redis://" + f.group.Addrs()[0], []error{redlock.ErrTopology}},
		"a sentinel as an endpoint":  {"redis+endpoint://" + f.group.Addrs()[0], []error{redlock.ErrTopology}},
		"sentinels as a Cluster":     {"redis+cluster://" + sentinels, []error{redlock.ErrTopology}},
		"a member as a server":       {"redis://" + f.member, []error{redlock.ErrTopology}},
		"a member with a database":   {"redis://" + f.member + "/1", []error{redlock.ErrTopology}},
		"a member as an endpoint":    {"redis+endpoint://" + f.member, []error{redlock.ErrTopology}},
		"a member as a sentinel":     {"redis+sentinel://" + f.member + "/main", []error{redlock.ErrTopology}},
		"a server as a sentinel":     {"redis+sentinel://" + plain + "/main", []error{redlock.ErrTopology}},
		"a server as a Cluster":      {"redis+cluster://" + plain, []error{redlock.ErrTopology}},
		"a password for sentinels":   {"redis+sentinel://" + f.addrs["redis+sentinel"] + "?sentinel_username=nobody&sentinel_password=wrong", []error{redlock.ErrDenied}},
		"a master name without kind": {"redis+sentinel://" + sentinels + "/other", nil},
		"a database without kind":    {"redis://" + plain + "/99", nil},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := overURL(t, c.url).TryAcquire(t.Context(), "x")
			requireKinds(t, err, c.want...)
		})
	}
}

func TestAnUnknownAuthorityIsErrTLS(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	a, other := newAuthority(t), newAuthority(t)
	a.sign("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	server := startSecured(t, a).tls

	// The handshake fails before the server can show its kind.
	for _, url := range []string{
		"rediss://" + server + "?",
		"rediss+endpoint://" + server + "?",
		"rediss+cluster://" + server + "?",
		"rediss+sentinel://" + server + "/main?",
		"rediss+sentinel://" + strings.Join(securedGroup(t, a, "server"), ",") + "/main?sentinel_tls=false&sentinel_password=of-the-sentinels&",
	} {
		_, err := overURL(t, url+"ca_file="+other.file("ca")).TryAcquire(t.Context(), "x")
		requireKinds(t, err, redlock.ErrTLS)
		require.ErrorContains(t, err, "no restart is needed")
	}
}

// A kind is matched only together with ErrConfig, so a program never blames its settings for a holder or an outage.
func TestConfigErrorKinds_OfAMinorityDoNotMatchTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[0].RefuseAll(errors.New("NOAUTH Authentication required"))
		l := locktest.OverMem(t, mems, locktest.NoLog)
		try := func() error {
			_, err := l.TryAcquire(t.Context(), "x")
			return err
		}
		requireNoKind := func(err, want error) {
			require.ErrorIs(t, err, want)
			require.NotErrorIs(t, err, redlock.ErrConfig)
			require.NotErrorIs(t, err, redlock.ErrDenied)
		}

		require.NoError(t, try())
		requireNoKind(try(), redlock.ErrHeld)
		requireKinds(t, l.Health(t.Context()).Nodes[0].Err, redlock.ErrDenied)

		mems[1].Kill()
		requireNoKind(try(), redlock.ErrNoQuorum)
	})
}

func TestConfigErrorKinds_OfAllNodesMatchTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[0].RefuseAll(errors.New("NOAUTH Authentication required"))
		mems[1].RefuseAll(errors.New("MOVED 1 10.0.0.1:6379"))
		l := locktest.OverMem(t, mems, locktest.NoLog)

		_, err := l.TryAcquire(t.Context(), "x")
		requireKinds(t, err, redlock.ErrDenied, redlock.ErrTopology)
		_, err = l.TryAcquire(t.Context(), "")
		requireKinds(t, err)
	})
}

// The servers get a new password before the client's file does.
func TestALatePasswordNeedsNoRestart_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := startFourKinds(t)
	f.tell(t, "acl setuser app on >old allkeys allchannels +@all")
	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte("old"), 0o600))

	try := func(l *redlock.Locker) error {
		return l.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0))
	}
	lockers := make(map[string]*redlock.Locker)
	for scheme, addr := range f.addrs {
		l := overURL(t, fmt.Sprintf("%s://app@%s?password_file=%s", scheme, addr, file))
		require.NoError(t, l.InitForce(t.Context()))
		require.NoError(t, try(l))
		lockers[scheme] = l
	}

	f.tell(t, "acl setuser app resetpass >new")
	f.tell(t, "client kill user app")
	for scheme, l := range lockers {
		var err error
		require.Eventually(t, func() bool {
			err = try(l)
			return errors.Is(err, redlock.ErrConfig)
		}, tablePatience, 50*time.Millisecond, scheme)
		requireKinds(t, err, redlock.ErrDenied)
		require.ErrorContains(t, err, "calls fail until the new one arrives, and no restart is needed")
	}

	require.NoError(t, os.WriteFile(file, []byte("new"), 0o600))
	for scheme, l := range lockers {
		require.Eventually(t, func() bool { return try(l) == nil }, tablePatience, 50*time.Millisecond, scheme)
	}
}

// The servers already use a new authority, while a file of the client is still from the old one.
func TestALateCertificateNeedsNoRestart_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	current, old := newAuthority(t), newAuthority(t)
	current.sign("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	for _, a := range []*authority{current, old} {
		a.sign("client", &x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	}
	ca, own := []string{"ca"}, []string{"client", "client-key"}
	sentinels := strings.Join(securedGroup(t, current, "server"), ",")

	for name, c := range map[string]struct {
		url  string
		late []string
	}{
		"the CA of a server":          {"rediss://" + startSecured(t, current).tls + "?", ca},
		"the CA of an endpoint":       {"rediss+endpoint://" + startSecured(t, current).tls + "?", ca},
		"the CA of a Sentinel group":  {"rediss+sentinel://:of-the-master@" + sentinels + "/main?sentinel_tls=false&sentinel_password=of-the-sentinels&", ca},
		"the client's at a server":    {"rediss://" + startSecured(t, current).tls + "?", own},
		"the client's at an endpoint": {"rediss+endpoint://" + startSecured(t, current).tls + "?", own},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			deliver := func(from *authority, files []string) {
				for _, file := range files {
					text, err := os.ReadFile(from.file(file))
					require.NoError(t, err)
					require.NoError(t, os.WriteFile(filepath.Join(dir, file), text, 0o600))
				}
			}
			url := c.url + fmt.Sprintf("ca_file=%[1]s/ca&cert_file=%[1]s/client&key_file=%[1]s/client-key", dir)
			deliver(current, slices.Concat(ca, own))
			require.NoError(t, overURL(t, url).InitForce(t.Context()))

			deliver(old, c.late)
			l := overURL(t, url)
			try := func() error {
				return l.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0))
			}
			// A server's alert can be lost when it hangs up, so the first error may read as an outage.
			require.Eventually(t, func() bool { return errors.Is(try(), redlock.ErrTLS) }, tablePatience, 50*time.Millisecond)

			deliver(current, c.late)
			require.Eventually(t, func() bool { return try() == nil }, tablePatience, 50*time.Millisecond)
		})
	}
}
