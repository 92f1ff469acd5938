package nodes_test

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-multierror"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file tests that a call which takes no lock fails with the kinds of error that an acquire has for the same cause.

// kindsOf names the exported errors and error types that err matches.
func kindsOf(err error) (names []string) {
	for name, matches := range map[string]bool{
		"ErrHeld":        errors.Is(err, redlock.ErrHeld),
		"ErrNoQuorum":    errors.Is(err, redlock.ErrNoQuorum),
		"ErrQuarantined": errors.Is(err, redlock.ErrQuarantined),
		"ErrClosed":      errors.Is(err, redlock.ErrClosed),
		"ErrConfig":      errors.Is(err, redlock.ErrConfig),
		"ErrDenied":      errors.Is(err, redlock.ErrDenied),
		"ErrNoInfo":      errors.Is(err, redlock.ErrNoInfo),
		"ErrTLS":         errors.Is(err, redlock.ErrTLS),
		"ErrTopology":    errors.Is(err, redlock.ErrTopology),
		"ErrSealed":      errors.Is(err, redlock.ErrSealed),
		"Canceled":       errors.Is(err, context.Canceled),
		"QuorumError":    errors.As(err, new(*redlock.QuorumError)),
		"ConfigError":    errors.As(err, new(*redlock.ConfigError)),
		"NodeError":      errors.As(err, new(*redlock.NodeError)),
	} {
		if matches {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// locklessCall is a call that takes no lock.
type locklessCall struct {
	run func(context.Context, *redlock.Locker) error
	// isRead marks a call whose error is a *QuorumError whenever it names failed nodes.
	isRead bool
}

func errorOf[T any](_ T, err error) error { return err }

var locklessCalls = map[string]locklessCall{
	"Init":    {run: func(ctx context.Context, l *redlock.Locker) error { return l.Init(ctx) }},
	"Force":   {run: func(ctx context.Context, l *redlock.Locker) error { return l.InitForce(ctx) }},
	"Seal":    {run: func(ctx context.Context, l *redlock.Locker) error { return errorOf(l.Seal(ctx, 0)) }},
	"Reseal":  {run: func(ctx context.Context, l *redlock.Locker) error { return l.Reseal(ctx) }},
	"Health":  {func(ctx context.Context, l *redlock.Locker) error { return l.Health(ctx).Err() }, true},
	"Inspect": {func(ctx context.Context, l *redlock.Locker) error { return errorOf(l.Inspect(ctx, "x")) }, true},
	"Held":    {func(ctx context.Context, l *redlock.Locker) error { return errorOf(l.Held(ctx, "*")) }, true},
	"Held x":  {func(ctx context.Context, l *redlock.Locker) error { return errorOf(l.Held(ctx, "x")) }, true},
	"Busy":    {func(ctx context.Context, l *redlock.Locker) error { return errorOf(l.Busy(ctx, "*")) }, true},
	"Break":   {func(ctx context.Context, l *redlock.Locker) error { return l.Break(ctx, "x", "token") }, true},
	"Job":     {func(ctx context.Context, l *redlock.Locker) error { return errorOf(l.Job(ctx, "x")) }, true},
	"Jobs":    {func(ctx context.Context, l *redlock.Locker) error { return errorOf(l.Jobs(ctx, "*")) }, true},
	"LastRun": {func(ctx context.Context, l *redlock.Locker) error { return errorOf(l.LastRun(ctx, "x")) }, true},
}

// requireKindsOfAcquire makes an acquire and each call, all but the one named skip, and each on a new Locker. The
// acquire must fail with want.
func requireKindsOfAcquire(ctx context.Context, t *testing.T, newLocker func() *redlock.Locker, want error, skip string) {
	t.Helper()
	_, ofAcquire := newLocker().TryAcquire(ctx, "x")
	require.ErrorIs(t, ofAcquire, want)

	for name, call := range locklessCalls {
		if name == skip {
			continue
		}

		l := newLocker()
		err := call.run(ctx, l)
		require.NoError(t, l.Close())
		if err == nil {
			assert.NotEqual(t, "Health", name, "Health must fail if an acquire does")
			continue
		}

		assert.Subset(t, kindsOf(err), kindsOf(ofAcquire), "%s: %v", name, err)
		if call.isRead && errors.As(err, new(*redlock.NodeError)) {
			require.IsType(t, &redlock.QuorumError{}, err, name) //nolint:testifylint // programs assert the type itself
			require.ErrorIs(t, err, redlock.ErrNoQuorum, name)
			assert.Equal(t, errors.Is(ofAcquire, redlock.ErrConfig), errors.Is(err, redlock.ErrConfig), "%s: %v", name, err)
		}
	}
}

func refuseAll(reply string) func(*memnode.Node) {
	return func(m *memnode.Node) { m.RefuseAll(errors.New(reply)) }
}

var noPassword = refuseAll("NOAUTH Authentication required")

func TestCallsWithoutALock_HaveTheKindsOfAnAcquire(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*memnode.Node)
		want  error
	}{
		"down":         {(*memnode.Node).Kill, redlock.ErrNoQuorum},
		"silent":       {(*memnode.Node).Hang, redlock.ErrNoQuorum},
		"a replica":    {(*memnode.Node).Demote, redlock.ErrNoQuorum},
		"full":         {(*memnode.Node).FillMemory, redlock.ErrNoQuorum},
		"flushed":      {(*memnode.Node).Flush, redlock.ErrQuarantined},
		"no password":  {noPassword, redlock.ErrDenied},
		"no rights":    {refuseAll("NOPERM this user has no permissions to access one of the keys used as arguments"), redlock.ErrDenied},
		"of a Cluster": {refuseAll("MOVED 1 10.0.0.1:6379"), redlock.ErrTopology},
	} {
		for _, shape := range []struct{ faulty, of int }{{1, 1}, {2, 3}, {3, 3}} {
			t.Run(fmt.Sprintf("%s/%d of %d", name, shape.faulty, shape.of), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					skip := ""
					if name == "flushed" {
						skip = "Reseal" // it refuses to change a list that has lost most of its seals, whether they vote or not
					}

					// Each call gets its own nodes, since some calls repair them.
					requireKindsOfAcquire(t.Context(), t, func() *redlock.Locker {
						mems := locktest.InitialisedNodes(t, shape.of)
						for _, m := range mems[:shape.faulty] {
							c.fault(m)
						}
						return locktest.OverMem(t, mems, locktest.NoLog)
					}, c.want, skip)
				})
			})
		}
	}
}

func TestCallsWithoutALock_HaveTheKindsOfAnAcquireForOtherCauses(t *testing.T) {
	play := func(name string, want error, prepare func(t *testing.T, mems []*memnode.Node, l *redlock.Locker)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if errors.Is(want, context.Canceled) {
					cancel()
				}

				requireKindsOfAcquire(ctx, t, func() *redlock.Locker {
					mems := locktest.InitialisedNodes(t, 3)
					l := locktest.OverMem(t, mems, locktest.NoLog)
					prepare(t, mems, l)
					return l
				}, want, "")
			})
		})
	}

	play("one node down and one misconfigured", redlock.ErrNoQuorum, func(_ *testing.T, mems []*memnode.Node, _ *redlock.Locker) {
		mems[0].Kill()
		noPassword(mems[1])
	})
	play("one node retired", redlock.ErrSealed, func(t *testing.T, mems []*memnode.Node, _ *redlock.Locker) {
		require.NoError(t, locktest.OverMem(t, mems[:1], locktest.NoLog).Retire(t.Context()))
		mems[1].Delay(time.Millisecond) // otherwise the others may grant the lock before the retired node answers
		mems[2].Delay(time.Millisecond)
	})
	play("closed", redlock.ErrClosed, func(t *testing.T, _ []*memnode.Node, l *redlock.Locker) { require.NoError(t, l.Close()) })
	play("cancelled", context.Canceled, func(_ *testing.T, mems []*memnode.Node, _ *redlock.Locker) {
		for _, m := range mems {
			m.Delay(time.Millisecond) // otherwise the answers race with the context
		}
	})
}

func TestCallsWithoutALock_HaveTheKindsOfAnAcquire_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := startFourKinds(t)
	f.tell(t, "acl setuser app on >secret allkeys allchannels +@all")
	f.tell(t, "acl setuser nokeys on >secret ~other:* allchannels +@all")
	f.tell(t, "acl setuser noscripts on >secret allkeys allchannels +@all -@scripting")
	f.tell(t, "acl setuser noinfo on >secret allkeys allchannels +@all -info")

	a, other := newAuthority(t), newAuthority(t)
	a.sign("server", &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	secured := startSecured(t, a).tls

	play := func(name, url string, want error, opts ...redlock.Option) {
		t.Run(name, func(t *testing.T) {
			skip := ""
			if len(opts) > 0 {
				skip = "Reseal" // it would give the servers these settings
			}
			requireKindsOfAcquire(t.Context(), t, func() *redlock.Locker { return overURL(t, url, opts...) }, want, skip)
		})
	}
	for scheme, addr := range f.addrs {
		require.NoError(t, overURL(t, scheme+"://"+addr).InitForce(t.Context()))

		play(scheme+"/wrong password", scheme+"://app:wrong@"+addr, redlock.ErrDenied)
		play(scheme+"/other keys", scheme+"://nokeys:secret@"+addr, redlock.ErrDenied)
		play(scheme+"/no scripts", scheme+"://noscripts:secret@"+addr, redlock.ErrDenied)
		play(scheme+"/no INFO", scheme+"://noinfo:secret@"+addr, redlock.ErrNoInfo)
		play(scheme+"/another max TTL", scheme+"://"+addr, redlock.ErrSealed, redlock.WithMaxTTL(17*time.Second))
		play(scheme+"/test mode", scheme+"://"+addr, redlock.ErrSealed, redlock.WithUnsafeTestMode())
	}

	sentinels := strings.Join(f.group.Addrs(), ",")
	play("an unknown authority", "rediss://"+secured+"?ca_file="+other.file("ca"), redlock.ErrTLS)
	play("a sentinel as a server", "redis://"+f.group.Addrs()[0], redlock.ErrTopology)
	play("a member as a server", "redis://"+f.member, redlock.ErrTopology)
	play("a server as a sentinel", "redis+sentinel://"+f.addrs["redis"]+"/main", redlock.ErrTopology)
	play("a server as a Cluster", "redis+cluster://"+f.addrs["redis"], redlock.ErrTopology)
	play("a wrong master name", "redis+sentinel://"+sentinels+"/other", redlock.ErrConfig)
	play("a wrong database", "redis://"+f.addrs["redis"]+"/99", redlock.ErrConfig)
}

// An acquire succeeds beside one such node, so Seal must blame neither the settings nor an outage.
func TestSeal_HasNoKindForAMinority(t *testing.T) {
	for want, fault := range map[string]func(*memnode.Node){"NodeError": (*memnode.Node).Kill, "ConfigError NodeError": noPassword} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 3)
			fault(mems[0])

			_, err := locktest.OverMem(t, mems, locktest.NoLog).Seal(t.Context(), 0)
			require.Equal(t, strings.Fields(want), kindsOf(err))
		})
	}
}

// go-multierror tells its users to assert the list's type.
func TestSeal_KeepsItsListOfNodeErrorsWhenItGainsAKind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[0].Kill()
		mems[1].Kill()

		_, err := locktest.OverMem(t, mems, locktest.NoLog).Seal(t.Context(), 0)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)

		list, ok := err.(*multierror.Error) //nolint:errorlint // as such a program does
		require.True(t, ok, "%T", err)
		require.Len(t, list.Errors, 2)
		require.IsType(t, &redlock.NodeError{}, list.Errors[1]) //nolint:testifylint // the same
	})
}

func TestInit_HasTheKindOfOneNodeThatFailsAtAnyStep(t *testing.T) {
	for _, step := range []backend.Op{backend.Hello, backend.Seal} {
		for reply, want := range map[string][]string{
			"LOADING Redis is loading the dataset in memory":  {"ErrNoQuorum", "NodeError", "QuorumError"},
			"NOPERM this user has no permissions to run this": {"ConfigError", "ErrConfig", "ErrDenied", "NodeError"},
		} {
			t.Run(step.String()+"/"+reply, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					mems := locktest.MemNodes(3)
					mems[0].Refuse(step, errors.New(reply))

					err := locktest.OverMem(t, mems, locktest.NoLog).InitForce(t.Context())
					require.Equal(t, want, kindsOf(err), err)

					// Init may also find the node's quarantine.
					mems = locktest.MemNodes(3)
					mems[0].Refuse(step, errors.New(reply))
					err = locktest.OverMem(t, mems, locktest.NoLog).Init(t.Context())
					require.Equal(t, want, slices.DeleteFunc(kindsOf(err), func(kind string) bool { return kind == "ErrQuarantined" }), err)
				})
			})
		}
	}
}

func TestInitForce_FindsAQuorumBesideOneNodeInQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 3)
		mems[0].Flush()

		err := locktest.OverMem(t, mems, locktest.NoLog).InitForce(t.Context())
		require.Equal(t, []string{"ErrQuarantined", "NodeError"}, kindsOf(err))
	})
}
