package hedge

import (
	"context"
	"io"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

const nodeTimeout = 250 * time.Millisecond

// silence is a silent connection to a crowded server, of a Locker that is in use and holds a lease.
type silence struct {
	backend.Conn
	patience *Patience
	isCutOff bool
}

func (s *silence) IsCutOff() bool { return s.isCutOff }

func (s *silence) now() time.Duration { return clock.Quick(s.patience.demand.clock).Mono }

func TestPatience_ASecondConnectionNeedsAReason(t *testing.T) {
	const leaseLeft = 3 * time.Second
	for name, c := range map[string]struct {
		meanwhile   func(s *silence)
		least, most time.Duration // from the request to the second connection
	}{
		"callers have waited": {func(*silence) {}, CrowdPause * 3 / 4, CrowdPause},
		"it is cut off":       {func(s *silence) { s.isCutOff = true }, nodeTimeout, nodeTimeout},
		"the Locker closes":   {func(s *silence) { s.patience.demand.RecordExit() }, nodeTimeout, nodeTimeout},
		"a renewal is due": {
			func(s *silence) { s.patience.demand.RecordRenewal(s.now()+leaseLeft, s.now()) },
			leaseLeft / 4, leaseLeft/4 + reviewEvery,
		},
		"there is a new master": {func(s *silence) { time.AfterFunc(time.Second, s.patience.Hurry) }, time.Second, time.Second},
		"a call is none": {
			func(s *silence) { time.AfterFunc(time.Second, func() { s.patience.demand.RecordCall(s.now()) }) },
			CrowdPause * 3 / 4, CrowdPause,
		},
		"nor is a restart, which sends the crowd away": {
			func(s *silence) { s.patience.RecordLockers(1, s.now()+crowdMemory-time.Second) },
			CrowdPause * 3 / 4, CrowdPause,
		},
		"the crowd has left for good": {func(s *silence) { s.patience.RecordLockers(1, s.now()+crowdMemory) }, nodeTimeout, nodeTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &silence{patience: NewPatience(NewDemand(clock.System(), func() bool { return true }))}
				s.patience.RecordConnections(CrowdSize, false)
				s.patience.RecordLockers(CrowdSize, s.now())
				w := NewWatchdog(nodeTimeout, nil, &Pace{Patience: s.patience}, new(sync.WaitGroup), Alarms{OnSilent: func(context.Context) {}})
				defer w.Stop()

				sent := time.Now()
				w.RecordSend()
				c.meanwhile(s)
				<-w.Silent()
				w.AwaitReason(t.Context(), s)

				require.GreaterOrEqual(t, time.Since(sent), c.least)
				require.LessOrEqual(t, time.Since(sent), c.most)
			})
		})
	}
}

func TestPatience_GrowsWithTheBacklogOfACrowdedServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const backlog = 3 * time.Second
		pace := &Pace{Patience: NewPatience(NewDemand(clock.System(), func() bool { return true }))}
		pace.Patience.RecordLockers(CrowdSize, 0)
		w := NewWatchdog(nodeTimeout, nil, pace, new(sync.WaitGroup), Alarms{OnSlow: func() {}})
		defer w.Stop()
		waitAfter := func(trip time.Duration, err error) time.Duration {
			time.Sleep(trip)
			w.RecordSend()
			w.RecordReply(trip, err)
			return pace.newWait(0, nodeTimeout).crowded()
		}

		require.LessOrEqual(t, waitAfter(backlog, os.ErrDeadlineExceeded), CrowdPause, "a black hole has no backlog")
		require.LessOrEqual(t, waitAfter(backlog, nil), CrowdPause, "nor has a stall")
		require.GreaterOrEqual(t, waitAfter(backlog, nil), Jitter(1).Shorten(2*backlog))
		require.LessOrEqual(t, waitAfter(nodeTimeout, nil), CrowdPause)

		require.LessOrEqual(t, waitAfter(backlog, nil), CrowdPause)
		require.LessOrEqual(t, waitAfter(backlog, io.EOF), CrowdPause, "a broken connection shows none")
		require.GreaterOrEqual(t, waitAfter(Overtime, os.ErrDeadlineExceeded), Jitter(1).Shorten(2*backlog))

		// The backlog is remembered for as long as the dials time out.
		timeOut := func(context.Context) (struct{}, error) { return struct{}{}, os.ErrDeadlineExceeded }
		for range 2 * paceMemory / Overtime {
			time.Sleep(Overtime)
			_, err := Do(t.Context(), Attempts[struct{}]{Try: timeOut, Timeout: nodeTimeout, Pace: pace, Group: new(sync.WaitGroup)})
			require.Error(t, err)
		}
		require.GreaterOrEqual(t, pace.newWait(0, nodeTimeout).crowded(), Jitter(1).Shorten(2*backlog))
	})
}

func TestPatience_ALongWaitIsReportedLateOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPatience(NewDemand(clock.System(), func() bool { return true }))
		p.RecordLockers(CrowdSize, 0)

		began := time.Now()
		var reports []time.Duration
		ctx := WithOvertime(t.Context(), func(error) {
			reports = append(reports, time.Since(began))
			require.Equal(t, []time.Duration{nodeTimeout}, reports)
		})

		p.AwaitReason(ctx, began, nodeTimeout)
		require.Len(t, reports, 1)
	})
}

func TestCrowd_IsOfLockersWhoseHandshakesAreABurden(t *testing.T) {
	for name, c := range map[string]struct {
		lockers                  int
		isUnencrypted, isCrowded bool
	}{
		"a few":            {lockers: CrowdSize - 1},
		"many":             {lockers: CrowdSize, isCrowded: true},
		"many without TLS": {lockers: CrowdSize*unencryptedFactor - 1, isUnencrypted: true},
		"far more without": {lockers: CrowdSize * unencryptedFactor, isUnencrypted: true, isCrowded: true},
	} {
		const idleConnections = 9000
		p := NewPatience(nil)
		p.RecordConnections(idleConnections, c.isUnencrypted)
		p.RecordLockers(c.lockers, time.Hour)

		require.Equal(t, c.isCrowded, p.IsCrowded(), name)
	}
}

func TestDeadline_LastsUntilTheRenewalSucceedsOrTheLeaseEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const leaseLeft = 20 * time.Second
		d := NewDemand(clock.System(), nil)
		record := func() (end time.Duration) {
			now := clock.Quick(d.clock).Mono
			d.RecordRenewal(now+leaseLeft, now)
			return now + leaseLeft
		}
		isDue := func() bool {
			_, isDue := d.leaseLeft()
			return isDue
		}

		record()
		time.Sleep(leaseLeft - time.Second)
		require.True(t, isDue(), "a manual Extend is recorded only once")
		time.Sleep(time.Second)
		require.False(t, isDue())

		end := record()
		d.RecordRenewed(end + time.Second)
		time.Sleep(CrowdPause)
		require.True(t, isDue(), "that was another lease")
		d.RecordRenewed(end)
		require.False(t, isDue())

		d.RecordRenewed(record())
		require.True(t, isDue(), "a short lease is due again soon")
	})
}

func TestFleet_WaitsAsLongAsItsServerNeeds(t *testing.T) {
	const clients = 5000
	p := NewPatience(nil)
	p.RecordLockers(clients, time.Second)
	least := Jitter(1).Shorten(clients * reconnectTime)
	require.GreaterOrEqual(t, p.newWait(time.Now()).crowded(), least)

	p.RecordLockers(CrowdSize, 2*time.Second)
	require.Equal(t, clients, p.Crowd(), "after a failover the others are on their way")

	p.RecordLockers(CrowdSize, time.Second+crowdMemory)
	require.Equal(t, CrowdSize, p.Crowd())
}
