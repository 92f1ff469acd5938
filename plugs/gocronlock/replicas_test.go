package gocronlock_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/jonboulle/clockwork"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/gocronlock"
)

// serversOf is the variable that makes a replica of this program, with its servers.
const serversOf = "GOCRONLOCK_REPLICA_OF"

func TestMain(m *testing.M) {
	if servers := os.Getenv(serversOf); servers != "" {
		if err := beReplica(strings.Split(servers, ",")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	testmain.Run(m)
}

// What a replica says: its job began, another has it, and the lock is free again.
const (
	runsHere = "runs"
	skipped  = "skipped"
	freed    = "freed"
)

// reporting says when a job's lock is free again, which gocron has no event for.
type reporting struct{ *gocronlock.Locker }

func (r reporting) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	lock, err := r.Locker.Lock(ctx, job)
	return reportingLock{lock}, err
}

type reportingLock struct{ gocron.Lock }

func (r reportingLock) Unlock(ctx context.Context) error {
	err := r.Lock.Unlock(ctx)
	fmt.Println(freed)
	return err
}

// beReplica is a process with a scheduler whose job is due each minute. A line of its input is a
// minute that passes, or, while the job runs, its end.
func beReplica(servers []string) error {
	nodes, err := redlock.ParseNodes(servers...)
	if err != nil {
		return err
	}
	locker, err := redlock.New(nodes, redlock.WithNodeTimeout(2*time.Second))
	if err != nil {
		return err
	}
	defer locker.Close()

	clock := clockwork.NewFakeClockAt(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
	locks := gocronlock.NewLocker(locker, time.Nanosecond) // the job outlasts any spread
	locks.Notify(func(string, error) {})                   // these minutes are so short that the ticks look like jobs of one name
	s, err := gocron.NewScheduler(gocron.WithClock(clock), gocron.WithDistributedLocker(reporting{locks}))
	if err != nil {
		return err
	}

	end := make(chan struct{})
	job, err := s.NewJob(gocron.CronJob("* * * * *", false),
		gocron.NewTask(func() {
			fmt.Println(runsHere)
			<-end
		}),
		gocron.WithName("report"),
		gocron.WithEventListeners(gocron.AfterLockError(func(uuid.UUID, string, error) { fmt.Println(skipped) })))
	if err != nil {
		return err
	}
	s.Start()

	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		if in.Text() == "end" {
			end <- struct{}{}
			continue
		}
		for next := clock.Now(); !next.After(clock.Now()); { // until the job is scheduled again
			if next, err = job.NextRun(); err != nil {
				return err
			}
		}
		clock.Advance(time.Minute)
	}
	return nil
}

// said is a line of a replica.
type said struct {
	who  int
	what string
}

// Three processes with a scheduler each, on real servers: each of 200 ticks runs the job on exactly
// one of them. The job lasts until all have asked, so no machine is too slow for this test.
func TestReplicasRunEachTickOnce(t *testing.T) {
	testmain.NeedRedis(t)
	servers, err := redisproc.StartN(t.Context(), 3, redisproc.Options{})
	require.NoError(t, err)
	var addrs []string
	for _, s := range servers {
		addrs = append(addrs, s.Addr())
		defer s.Close()
	}
	nodes, err := redlock.ParseNodes(addrs...)
	require.NoError(t, err)
	l, err := redlock.New(nodes, redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.InitForce(t.Context()))

	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	lines := make(chan said)
	var replicas []io.WriteCloser
	for who := range 3 {
		cmd := exec.CommandContext(ctx, os.Args[0])
		cmd.Env = append(os.Environ(), serversOf+"="+strings.Join(addrs, ","))
		cmd.Stderr = t.Output()
		in, err := cmd.StdinPipe()
		require.NoError(t, err)
		out, err := cmd.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for text := bufio.NewScanner(out); text.Scan(); {
				select {
				case lines <- said{who, text.Text()}:
				case <-ctx.Done():
				}
			}
		}()
		defer func() {
			kill()
			<-ended
			_ = cmd.Wait()
		}()
		replicas = append(replicas, in)
	}

	say := func(who int, what string) {
		_, err := io.WriteString(replicas[who], what+"\n")
		require.NoError(t, err)
	}
	hear := func() said {
		select {
		case line := <-lines:
			return line
		case <-time.After(10 * time.Second):
			t.Fatal("a replica is silent")
			return said{}
		}
	}

	for tick := range testmain.Share(t, 200) {
		for who := range replicas {
			say((who+tick)%3, "tick")
		}
		var running []int
		for range replicas {
			switch line := hear(); line.what {
			case runsHere:
				running = append(running, line.who)
			case skipped:
			default:
				t.Fatalf("tick %d: replica %d says %q", tick, line.who, line.what)
			}
		}
		require.Len(t, running, 1, "tick %d", tick)
		say(running[0], "end")
		require.Equal(t, said{running[0], freed}, hear())
	}
}
