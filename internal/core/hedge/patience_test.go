package hedge

import (
	"context"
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
			func(s *silence) { s.patience.RecordClients(1, s.now()+crowdMemory-time.Second) },
			CrowdPause * 3 / 4, CrowdPause,
		},
		"the crowd has left for good": {func(s *silence) { s.patience.RecordClients(1, s.now()+crowdMemory) }, nodeTimeout, nodeTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &silence{patience: NewPatience(NewDemand(clock.System(), func() bool { return true }))}
				s.patience.RecordClients(crowdSize, s.now())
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
		pace.Patience.RecordClients(crowdSize, 0)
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
	})
}

func TestPatience_ALongWaitIsReportedLateOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPatience(NewDemand(clock.System(), func() bool { return true }))
		p.RecordClients(crowdSize, 0)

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

func TestCrowd_RecountsEndWhenTheNumberStopsGrowing(t *testing.T) {
	p := NewPatience(nil)
	recounts := 0
	for now := time.Duration(0); now < lastRecount; now += time.Second {
		if isFirst := now == 0; isFirst || p.TakeRecount(now) {
			p.RecordClients(10, now)
			recounts++
		}
	}
	require.Equal(t, 2, recounts, "the first count, and one that shows the same")
}

func TestFleet_WaitsAsLongAsItsServerNeeds(t *testing.T) {
	const clients = 5000
	p := NewPatience(nil)
	p.RecordClients(clients, time.Second)
	require.LessOrEqual(t, p.newWait(time.Now()).crowded(), CrowdPause, "the connections may be an application's")

	p.RecordFleet(true)
	least := Jitter(1).Shorten(clients * handshakeTime)
	require.GreaterOrEqual(t, p.newWait(time.Now()).crowded(), least)

	p.RecordClients(crowdSize, 2*time.Second)
	require.Equal(t, clients, p.Crowd(), "after a failover the others are on their way")

	p.RecordClients(crowdSize, time.Second+crowdMemory)
	require.Equal(t, crowdSize, p.Crowd())
}
