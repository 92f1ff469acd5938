package guards_test

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file has the scenarios of clients that share their probes (trust/shared.go). In most of them a reader rests through a
// failover, and its connection stays with the old master. Only the probe record there can then give that master a vote.
//
// Each turn is taken by a new client, which reads the record as soon as it has connected. So no jitter decides whose turn it is.

const (
	turnPause     = 300 * time.Millisecond // after which the record grants the next turn
	clockStep     = 20 * time.Second       // longer than the heir's quarantine
	hugeCrowd     = 5000                   // Lockers, at which a client probes by itself only after minutes
	ownProbeEvery = 15 * time.Second       // at the latest, in a smallCrowd
	smallCrowd    = 250
)

// crowd is a master with many clients, and its replica.
type crowd struct {
	t         *testing.T
	old, heir *memnode.Node
	lockers   int
}

// crowdClient is a Locker, and the address as it sees it.
type crowdClient struct {
	*redlock.Locker
	address *locktest.MovingAddress
}

// crowdRoute is how a client reaches the master. The zero value is an Endpoint.
type crowdRoute struct {
	*locktest.MovingAddress
	name       string // of another address of the same server
	isHostPort bool
	report     *backend.Call // if set, it gets the client's report, and the server does not
}

func (r crowdRoute) Node() string { return cmp.Or(r.name, r.MovingAddress.Node()) }

func (r crowdRoute) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	conn, err := r.MovingAddress.Dial(ctx, timeout)
	if err != nil || r.report == nil {
		return conn, err
	}

	return locktest.Intercept(conn, func(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		if i := slices.IndexFunc(calls, reportsTurn); i >= 0 {
			*r.report = calls[i]
			return io.EOF
		}
		return next(calls, replies)
	}), nil
}

func reportsTurn(c backend.Call) bool { return c.Name() == "probes" && c.Eval.Args[3] != "" }

// inCrowd plays a scenario on a master that has so many Lockers.
func inCrowd(t *testing.T, lockers int, scenario func(c *crowd) string) (violation string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &crowd{t: t, old: memnode.New("old", nil), heir: memnode.New("heir", nil)}
		c.old.BackUp()
		c.heir.Follow(c.old, "heir:6379")
		operator := c.newClient(c.old, crowdRoute{})
		require.NoError(t, operator.InitForce(t.Context()))
		require.NoError(t, operator.Close())

		c.lockers = lockers
		violation = scenario(c)
	})
	return violation
}

// newClient returns a client whose address leads to server.
func (c *crowd) newClient(server *memnode.Node, r crowdRoute) crowdClient {
	r.MovingAddress = locktest.AddressOf(server)
	over := locktest.OverEndpoint
	if r.isHostPort {
		over = locktest.OverAddress
	}

	l := over(c.t, r, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), locktest.NoLog)
	locktest.StopListWatch(l) // a client that rests sends nothing
	locktest.ShowCrowd(l, c.lockers)
	return crowdClient{l, r.MovingAddress}
}

// work has a client acquire and release a lock, and reports whether it got it.
func (c *crowd) work(client crowdClient) bool {
	defer synctest.Wait()
	lease, err := client.TryAcquire(c.t.Context(), "work")
	if err != nil {
		return false
	}
	_ = lease.Release(c.t.Context()) // on whichever server
	return true
}

// takeTurn has a new client take the next turn, and exit. It probes and reports only if the turn before was recent.
func (c *crowd) takeTurn(server *memnode.Node, r crowdRoute) {
	time.Sleep(turnPause)
	client := c.newClient(server, r)
	c.work(client)
	require.NoError(c.t, client.Close())
}

// shareProbe has a new client take a turn, probe the address and report that.
func (c *crowd) shareProbe(server *memnode.Node, r crowdRoute) {
	c.takeTurn(server, crowdRoute{name: r.name, isHostPort: r.isHostPort})
	c.takeTurn(server, r)
}

// newReader returns a client of the old master that has read the record. It has seen another's turn, and got none itself.
func (c *crowd) newReader(r crowdRoute) crowdClient {
	c.takeTurn(c.old, r)
	reader := c.newClient(c.old, r)
	require.True(c.t, c.work(reader))
	return reader
}

// promote promotes the replica, and returns the lease that it grants after its quarantine. The old master runs on.
func (c *crowd) promote() *redlock.Lease {
	c.heir.TakeOver(c.old.Snapshot())
	return awaitLock(c.t, c.newClient(c.heir, crowdRoute{}).Locker)
}

// failOver is promote, with an address that follows. The clients' new connections are too slow to decide their next call.
func (c *crowd) failOver(clients ...crowdClient) *redlock.Lease {
	for _, client := range clients {
		client.address.Lead(c.heir)
		client.address.Delay(2 * time.Second)
	}
	return c.promote()
}

// deliver lets a report that was held up reach the old master.
func (c *crowd) deliver(report backend.Call) {
	require.NotNil(c.t, report.Eval, "no client has reported its turn")
	replies := make([]backend.Reply, 1)
	require.NoError(c.t, c.old.Exec(c.old.NewSession(), []backend.Call{report}, replies))
	require.Equal(c.t, backend.OK, replies[0].Code)
}

// copyRecord returns a function that restores the probe record that server has now, on the old master.
func (c *crowd) copyRecord(server *memnode.Node) (restore func()) {
	keys := server.Keys()
	i := slices.IndexFunc(keys, func(key string) bool { return strings.HasPrefix(key, backend.ProbesPrefix) })
	require.GreaterOrEqual(c.t, i, 0, "no probe record")

	record, ttl, _ := server.Get(keys[i])
	return func() { c.old.Put(keys[i], record, ttl) }
}

// secondHolder returns a violation if the reader gets the lock that is held.
func (c *crowd) secondHolder(reader crowdClient, held *redlock.Lease) string {
	require.NoError(c.t, held.Err())
	return locktest.FindSecondHolder(c.t, reader.Locker, held)
}

// The scenarios below show something only if a reader relies on a record that is in order.
func TestSharedProbes_ConfirmAReaderWithoutANewConnection(t *testing.T) {
	for name, route := range map[string]crowdRoute{"endpoint": {}, "host:port": {isHostPort: true}} {
		t.Run(name, func(t *testing.T) {
			inCrowd(t, hugeCrowd, func(c *crowd) string {
				reader := c.newReader(route)
				time.Sleep(30 * time.Second)
				dials := reader.address.Dials()

				c.shareProbe(c.old, route)

				require.True(c.t, c.work(reader))
				require.Equal(c.t, dials, reader.address.Dials())
				return ""
			})
		})
	}
}

func TestSharedProbes_ProberThatDiesCostsNoLock(t *testing.T) {
	inCrowd(t, hugeCrowd, func(c *crowd) string {
		reader := c.newReader(crowdRoute{})
		time.Sleep(clockStep)

		c.takeTurn(c.old, crowdRoute{}) // and exit without a probe

		require.True(c.t, c.work(reader))
		return ""
	})
}

// scenarioProberDies: a client takes a turn on the old master, and exits before its probe has shown the move.
func scenarioProberDies(t *testing.T) string {
	return inCrowd(t, hugeCrowd, func(c *crowd) string {
		prober, reader := c.newReader(crowdRoute{}), c.newReader(crowdRoute{})
		held := c.failOver(prober, reader)

		var exit error
		time.AfterFunc(time.Millisecond, func() { exit = prober.Close() })
		c.work(prober)
		time.Sleep(2 * time.Millisecond)
		synctest.Wait()
		require.NoError(c.t, exit)
		return c.secondHolder(reader, held)
	})
}

// scenarioLateReport: the report of a probe from before the failover arrives after the heir's quarantine.
func scenarioLateReport(t *testing.T) string {
	return inCrowd(t, hugeCrowd, func(c *crowd) string {
		reader := c.newReader(crowdRoute{})
		var report backend.Call
		c.shareProbe(c.old, crowdRoute{report: &report})

		held := c.failOver(reader)
		c.deliver(report)
		return c.secondHolder(reader, held)
	})
}

// scenarioHeirsRecord: the heir's clients go on with the record that it has replicated, which is then copied back.
func scenarioHeirsRecord(t *testing.T) string {
	return inCrowd(t, hugeCrowd, func(c *crowd) string {
		reader := c.newReader(crowdRoute{})
		held := c.failOver(reader)

		// Whichever turns the holder takes in between, one of the heir's clients has then reported a recent probe.
		c.shareProbe(c.heir, crowdRoute{})
		c.shareProbe(c.heir, crowdRoute{})
		c.copyRecord(c.heir)()
		return c.secondHolder(reader, held)
	})
}

// afterSetBack sets the old master's clock back, connects a reader, and fails over. It returns when that clock shows the
// same time again, so that a turn from just before the step looks new.
func (c *crowd) afterSetBack() (reader crowdClient, held *redlock.Lease) {
	caughtUp := time.Now().Add(clockStep)
	c.old.StepClock(-clockStep)
	reader = c.newReader(crowdRoute{})
	held = c.failOver(reader)
	time.Sleep(time.Until(caughtUp))
	return reader, held
}

// scenarioProbeInTheFuture: the record has a probe from before the clock was set back.
func scenarioProbeInTheFuture(t *testing.T) string {
	return inCrowd(t, hugeCrowd, func(c *crowd) string {
		c.shareProbe(c.old, crowdRoute{})
		return c.secondHolder(c.afterSetBack())
	})
}

// scenarioVoidTurn: the report of such a probe arrives only after the step.
func scenarioVoidTurn(t *testing.T) string {
	return inCrowd(t, hugeCrowd, func(c *crowd) string {
		var report backend.Call
		c.shareProbe(c.old, crowdRoute{report: &report})

		reader, held := c.afterSetBack()
		c.deliver(report)
		return c.secondHolder(reader, held)
	})
}

// scenarioRestoredRecord: the record with such a probe is restored from a backup.
func scenarioRestoredRecord(t *testing.T) string {
	return inCrowd(t, hugeCrowd, func(c *crowd) string {
		c.shareProbe(c.old, crowdRoute{})
		restore := c.copyRecord(c.old)

		reader, held := c.afterSetBack()
		restore()
		return c.secondHolder(reader, held)
	})
}

// scenarioSetBackToProbe: the clock is set back to just after the last probe, so the record shows no step.
func scenarioSetBackToProbe(t *testing.T) string {
	return inCrowd(t, hugeCrowd, func(c *crowd) string {
		reader := c.newReader(crowdRoute{})
		c.shareProbe(c.old, crowdRoute{})
		probed := time.Now()

		held := c.failOver(reader)
		c.old.StepClock(time.Second - time.Since(probed))
		return c.secondHolder(reader, held)
	})
}

// scenarioJumpBeforeProbe: the clock jumps forward between the reader's last read and the last probe.
func scenarioJumpBeforeProbe(t *testing.T) string {
	return inCrowd(t, hugeCrowd, func(c *crowd) string {
		reader := c.newReader(crowdRoute{})
		c.old.StepClock(clockStep)
		c.shareProbe(c.old, crowdRoute{})
		return c.secondHolder(reader, c.failOver(reader))
	})
}

// scenarioOtherAddress: other clients list the old master by an address that does not move.
func scenarioOtherAddress(t *testing.T) string {
	return inCrowd(t, hugeCrowd, func(c *crowd) string {
		reader := c.newReader(crowdRoute{})
		held := c.failOver(reader)
		c.shareProbe(c.old, crowdRoute{name: "old:6379"})
		return c.secondHolder(reader, held)
	})
}

// scenarioSilenceBehindRecord: behind a partition the address still leads to the old master, which shows its silent replica for a
// few seconds and then drops it. The reader never probes in that time.
func scenarioSilenceBehindRecord(t *testing.T) string {
	return inCrowd(t, hugeCrowd, func(c *crowd) string {
		reader := c.newReader(crowdRoute{})
		reader.address.Delay(time.Hour)
		c.old.Cut(true)
		time.AfterFunc(trust.MaxSilence+time.Second, func() {
			c.shareProbe(c.old, crowdRoute{})
			c.work(reader)
			c.old.DropReplicas()
		})

		held := c.promote()
		c.shareProbe(c.old, crowdRoute{})
		return c.secondHolder(reader, held)
	})
}

// scenarioRestsBesideStaleNames: the reader's name is right, and it calls soon after the heir's quarantine. Clients with a stale name
// have kept the record fresh.
func scenarioRestsBesideStaleNames(t *testing.T) string {
	const lockers = 1000 // which probe by themselves only every 50 s
	return inCrowd(t, lockers, func(c *crowd) string {
		reader := c.newReader(crowdRoute{})
		c.old.DropReplicas()
		held := c.failOver(reader)
		c.shareProbe(c.old, crowdRoute{})
		return c.secondHolder(reader, held)
	})
}

// scenarioOwnProbeFails: the reader's address has moved to a server that it cannot reach. Others have a stale name.
func scenarioOwnProbeFails(t *testing.T) string {
	return inCrowd(t, hugeCrowd, func(c *crowd) string {
		reader := c.newReader(crowdRoute{})
		reader.address.Lead(nil)
		time.Sleep(trust.ConfirmationTTL / 2)
		c.shareProbe(c.old, crowdRoute{})
		time.Sleep(turnPause)
		require.True(c.t, c.work(reader)) // it gets a turn

		held := c.promote()
		c.shareProbe(c.old, crowdRoute{})
		return c.secondHolder(reader, held)
	})
}

// scenarioStaleName: clients whose name still leads to the old master take all turns, while the reader is busy.
func scenarioStaleName(t *testing.T) string {
	return inCrowd(t, smallCrowd, func(c *crowd) string {
		reader := c.newReader(crowdRoute{})
		connected := time.Now()
		reader.address.Lead(c.heir)
		c.heir.TakeOver(c.old.Snapshot())
		holder := c.newClient(c.heir, crowdRoute{})
		c.work(holder) // the quarantine begins

		for time.Since(connected) <= ownProbeEvery {
			c.shareProbe(c.old, crowdRoute{})
			c.work(reader)
		}

		held := awaitLock(c.t, holder.Locker)
		c.shareProbe(c.old, crowdRoute{})
		return c.secondHolder(reader, held)
	})
}

// scenarioProbeBeforeTurn: a client gets a turn while a slow probe is under way, which began just before the address moved.
func scenarioProbeBeforeTurn(t *testing.T) string {
	const slowProbe = 3 * time.Second
	return inCrowd(t, smallCrowd, func(c *crowd) string {
		prober := c.newReader(crowdRoute{})
		time.Sleep(ownProbeEvery)
		reader := c.newReader(crowdRoute{})

		c.shareProbe(c.old, crowdRoute{})
		prober.address.Delay(slowProbe)
		require.True(c.t, c.work(prober)) // its own probe is due
		moved := time.Now()
		prober.address.Lead(nil)
		reader.address.Lead(nil)
		reader.address.Delay(slowProbe)

		time.Sleep(slowProbe - turnPause)
		require.True(c.t, c.work(prober)) // it gets a turn

		time.Sleep(time.Until(moved.Add(trust.ConfirmationTTL + turnPause)))
		return violationIf(c.work(reader), "an old master had a vote for longer than a confirmation lasts")
	})
}

// scenarioMoveFoundMeanwhile: an acquire goes to the old master ahead of the record, and the reader's own probe confirms
// the heir before the reply comes.
func scenarioMoveFoundMeanwhile(t *testing.T) (violation string) {
	for _, route := range []crowdRoute{{}, {isHostPort: true}} {
		violation = cmp.Or(violation, inCrowd(t, smallCrowd, func(c *crowd) string {
			reader := c.newReader(route)
			held := c.failOver(reader)
			time.Sleep(ownProbeEvery)

			reader.address.Delay(5 * time.Millisecond)
			c.old.Delay(10 * time.Millisecond)
			return c.secondHolder(reader, held)
		}))
	}
	return violation
}
