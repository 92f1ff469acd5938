package lock_test

import (
	"context"
	"crypto/tls"
	"database/sql/driver"
	"iter"
	"log/slog"
	"testing"
	"time"

	"github.com/hashicorp/go-multierror"
	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/redlocktest"
)

// The names and shapes that users compile against. A change here breaks them:
// this file may grow, its lines don't change.
type (
	lockerContract interface { //nolint:interfacebloat // the contract is what it is
		Acquire(ctx context.Context, name string, opts ...redlock.LockOption) (*redlock.Lease, error)
		TryAcquire(ctx context.Context, name string, opts ...redlock.LockOption) (*redlock.Lease, error)
		AcquireAll(ctx context.Context, names []string, opts ...redlock.LockOption) (*redlock.Lease, error)
		Do(ctx context.Context, name string, fn func(ctx context.Context) error, opts ...redlock.LockOption) error
		DoAll(ctx context.Context, names []string, fn func(ctx context.Context) error, opts ...redlock.LockOption) error
		Inspect(ctx context.Context, name string) (redlock.Status, error)
		Break(ctx context.Context, name, token string) error
		Init(ctx context.Context) error
		Reseal(ctx context.Context) error
		Check(ctx context.Context) []redlock.NodeReport
		Close() error
	}
	leaseContract interface {
		Names() []string
		Token() string
		Fence() redlock.Fence
		Until() time.Time
		Err() error
		Context() context.Context
		Extend(ctx context.Context, ttl time.Duration) error
		Release(ctx context.Context) error
	}
	semaphoreContract interface {
		Acquire(ctx context.Context, opts ...redlock.LockOption) (*redlock.Lease, error)
		TryAcquire(ctx context.Context, opts ...redlock.LockOption) (*redlock.Lease, error)
		Do(ctx context.Context, fn func(ctx context.Context) error, opts ...redlock.LockOption) error
	}
	electionContract interface {
		Run(ctx context.Context, lead func(ctx context.Context, term election.Term) error) error
		Leader(ctx context.Context) (election.Leader, error)
		Watch(ctx context.Context) iter.Seq2[election.Leader, error]
	}
	clockContract interface {
		Now() time.Time
		AfterFunc(d time.Duration, f func()) (stop func() bool)
	}
)

var (
	_ lockerContract    = (*redlock.Locker)(nil)
	_ leaseContract     = (*redlock.Lease)(nil)
	_ semaphoreContract = (*redlock.Semaphore)(nil)
	_ electionContract  = (*election.Election)(nil)
	_ redlock.Clock     = clockContract(nil)
	_ clockContract     = redlock.Clock(nil)
	_ driver.Valuer     = redlock.Fence(1)

	_ func([]redlock.Node, ...redlock.Option) (*redlock.Locker, error)                                                                                      = redlock.New
	_ func(*redis.Options) redlock.Node                                                                                                                     = redlock.Master
	_ func(*redis.Client) redlock.Node                                                                                                                      = redlock.Client
	_ func(*redis.FailoverOptions, ...redlock.SentinelOption) redlock.Node                                                                                  = redlock.Sentinel
	_ func(*tls.Config) redlock.SentinelOption                                                                                                              = redlock.SentinelTLS
	_ func(*redis.ClusterOptions, int) []redlock.Node                                                                                                       = redlock.Cluster
	_ func(...string) ([]redlock.Node, error)                                                                                                               = redlock.ParseNodes
	_ func(...*redlock.Locker) *redlock.Sharded                                                                                                             = redlock.Shard
	_ func(*redlock.Locker, string, int) *redlock.Semaphore                                                                                                 = redlock.NewSemaphore
	_ func(*redlock.Locker, string, ...redlock.LockOption) *election.Election                                                                               = election.New
	_ func(context.Context) (*redlock.Lease, bool)                                                                                                          = redlock.FromContext
	_ func(testing.TB, int, ...redlock.Option) (*redlock.Locker, *redlocktest.Nodes)                                                                        = redlocktest.NewLocker
	_ func(*redlock.Locker, func(int) string, func(context.Context, int) (string, error), ...redlock.LockOption) func(context.Context, int) (string, error) = redlock.Guard[int, string]

	_ = []redlock.Option{
		redlock.WithMaxTTL(time.Second), redlock.WithNodeTimeout(time.Second), redlock.WithDrift(redlock.Drift{Rate: 0.01, Fixed: time.Millisecond}),
		redlock.WithClock(nil), redlock.WithKeyPrefix(""), redlock.WithHooks(redlock.Hooks{}), redlock.WithLogger((*slog.Logger)(nil)), redlock.WithBestEffort(),
		// a call's options are New's defaults too
		redlock.WithTTL(time.Second), redlock.WithWait(redlock.Forever),
	}
	_ = []redlock.LockOption{
		redlock.WithTTL(time.Second), redlock.WithWait(0), redlock.WithBackoff(redlock.Backoff(func(attempt int) time.Duration { return 0 })),
		redlock.WithFencing(), redlock.WithRenewal(), redlock.WithoutRenewal(), redlock.WithMaxHold(time.Second), redlock.WithMinHold(time.Second),
		redlock.WithReentry(), redlock.WithLabel("host"),
	}
	_ = []error{
		redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrLost, redlock.ErrReleased, redlock.ErrConfig,
		redlock.ErrQuarantined, redlock.ErrClosed, redlock.ErrClockSpread,
		&redlock.QuorumError{Name: "", N: 5, Need: 3, Granted: 1, Held: 1, Failed: 1, Pending: 2, RetryAfter: time.Second, Nodes: (*multierror.Error)(nil)},
		&redlock.LostError{Names: []string{""}, Reason: redlock.LostExpired, Until: time.Time{}, Nodes: (*multierror.Error)(nil)},
		&redlock.NodeError{Node: "", Op: "", Err: nil},
		&redlock.ConfigError{What: "", Value: "", Rule: ""},
	}
	_ = []redlock.LostReason{
		redlock.LostExpired, redlock.LostTaken, redlock.LostBroken, redlock.LostNoQuorum, redlock.LostMaxHold, redlock.LostClosed,
	}
	_ = redlock.Status{Name: "", Known: true, Held: true, Token: "", Label: "", TTL: 0, Nodes: []redlock.NodeStatus(nil)}
	_ = redlock.NodeReport{Node: "", OK: true, Findings: []redlock.Finding{{What: "", Do: ""}}}
)
