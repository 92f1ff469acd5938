package nodes_test

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// buildPresent builds a program of testdata against this checkout's library.
func buildPresent(t *testing.T, dir string) (program string) {
	t.Helper()
	program = filepath.Join(t.TempDir(), "present")
	cmd := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-ldflags=-w", "-o", program, "./"+dir)
	cmd.Env = append(cmd.Environ(), testmain.BuildFlags())
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return program
}

// clientProcess is a running testdata/client that works on one lock.
type clientProcess struct {
	t       *testing.T
	name    string
	servers []*redis.Client
	cmd     *exec.Cmd
	in      io.Writer
	out     *bufio.Scanner
}

func startClient(t *testing.T, program, name string, servers []*redis.Client) *clientProcess {
	t.Helper()
	return startClientOf(t, program, name, "", servers)
}

// startClientOf writes scheme before each server's address.
func startClientOf(t *testing.T, program, name, scheme string, servers []*redis.Client, flags ...string) *clientProcess {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, flags...)
	for _, s := range servers {
		cmd.Args = append(cmd.Args, scheme+s.Options().Addr)
	}
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	return &clientProcess{t, name, servers, cmd, in, bufio.NewScanner(out)}
}

func (c *clientProcess) send(verb string, args ...string) {
	c.t.Helper()
	_, err := fmt.Fprintln(c.in, verb, c.name, strings.Join(args, " "))
	require.NoError(c.t, err)
}

func (c *clientProcess) answer() string {
	c.t.Helper()
	require.True(c.t, c.out.Scan(), "the client has ended")
	return c.out.Text()
}

// gets requires a command to be answered with the word want, and returns the rest of the answer.
func (c *clientProcess) gets(want, verb string, args ...string) string {
	c.t.Helper()
	c.send(verb, args...)
	word, rest, _ := strings.Cut(c.answer(), " ")
	require.Equal(c.t, want, word, "%s: %s", verb, rest)
	return rest
}

// await waits until all servers have the same lock key and crash marker, and the lock is free or held as wanted. A call
// returns when a majority has answered, and the next step is not to depend on the last server's speed.
func (c *clientProcess) await(held bool) (marker string) {
	c.t.Helper()
	require.EventuallyWithT(c.t, func(t *assert.CollectT) {
		var tokens, markers []string
		for _, s := range c.servers {
			tokens = append(tokens, s.Get(c.t.Context(), "lock:"+c.name).Val())
			markers = append(markers, s.Get(c.t.Context(), "redlock:h:lock:"+c.name).Val())
		}
		marker = markers[0]
		require.Equal(t, held, tokens[0] != "")
		require.Equal(t, slices.Repeat(tokens[:1], len(tokens)), tokens)
		require.Equal(t, slices.Repeat(markers[:1], len(markers)), markers)
	}, 30*time.Second, 20*time.Millisecond)
	return marker
}

func (c *clientProcess) acquire(opts ...string) {
	c.t.Helper()
	c.gets("ok", "acquire", append(opts, "wait")...)
}

func (c *clientProcess) ticket() string {
	c.t.Helper()
	c.await(true)
	return c.gets("ok", "ticket")
}

func (c *clientProcess) redeem(args ...string) {
	c.t.Helper()
	c.gets("ok", "redeem", args...)
	c.await(true)
}

// release ends the lease in order, which leaves neither the lock's key nor a crash marker.
func (c *clientProcess) release() {
	c.t.Helper()
	c.gets("ok", "release")
	require.Empty(c.t, c.await(false))
}

// crash kills the process, and waits until its lease has expired.
func (c *clientProcess) crash() {
	c.t.Helper()
	c.await(true)
	require.NoError(c.t, c.cmd.Process.Kill())
	c.await(false)
}

func (c *clientProcess) fence() uint64 {
	c.t.Helper()
	n, err := strconv.ParseUint(c.gets("ok", "fence"), 10, 64)
	require.NoError(c.t, err)
	return n
}

// findsPause requires that a crash pause, and no holder, keeps the client out.
func (c *clientProcess) findsPause() {
	c.t.Helper()
	c.gets("held", "acquire", "pause")
	c.acquire()
}

// mixedStories are played by the released client as a and the present one as b, and the other way round. a2 is a
// second process of a's version.
var mixedStories = map[string]func(t *testing.T, a, a2, b *clientProcess){
	"a period turns the other away": func(_ *testing.T, a, _, b *clientProcess) {
		a.acquire("period")
		b.gets("done", "acquire", "period")
		a.release()
		b.gets("done", "acquire", "period")
	},
	"only a finished run counts with rerun": func(_ *testing.T, a, a2, b *clientProcess) {
		a.acquire("period", "rerun", "short-ttl")
		b.gets("held", "acquire", "period", "rerun")
		a.crash()
		b.acquire("period", "rerun")
		b.gets("ok", "mark-done")
		b.release()
		a2.gets("done", "acquire", "period", "rerun")
	},
	"Unmark lets the other run": func(_ *testing.T, a, _, b *clientProcess) {
		a.acquire("period")
		b.gets("done", "acquire", "period") // b has seen the run that is withdrawn next
		a.gets("ok", "unmark")
		a.release()
		b.acquire("period")
		b.release()
		a.gets("done", "acquire", "period")
	},
	"no pause follows an orderly release": func(_ *testing.T, a, _, b *clientProcess) {
		for _, c := range []*clientProcess{a, b, a} {
			c.acquire("pause")
			c.release()
		}
	},
	"a pause follows a crash": func(_ *testing.T, a, a2, b *clientProcess) {
		a.acquire("pause", "short-ttl")
		a.crash()
		b.gets("held", "acquire", "pause")
		a2.findsPause()
	},
	"the pause after a crash ends": func(t *testing.T, a, a2, b *clientProcess) {
		a.acquire("short-pause", "short-ttl")
		a.crash()
		began := time.Now()
		b.gets("held", "acquire", "short-pause")
		a2.acquire("short-pause")
		require.Greater(t, time.Since(began), 900*time.Millisecond)
		a2.release()
	},
	"the other redeems a ticket once": func(t *testing.T, a, a2, b *clientProcess) {
		a.acquire("fencing")
		given := a.fence()
		ticket := a.ticket()
		b.gets("held", "acquire")
		b.redeem(ticket)
		redeemed := b.fence()
		require.Greater(t, redeemed, given)
		a2.gets("over", "redeem", ticket)
		b.gets("over", "redeem", ticket)
		a2.gets("held", "acquire")
		b.release()
		a2.gets("over", "redeem", ticket)
		b.gets("over", "redeem", ticket)
		a2.acquire("fencing")
		require.Greater(t, a2.fence(), redeemed)
	},
	"the other cannot redeem a used ticket": func(_ *testing.T, a, a2, b *clientProcess) {
		a.acquire()
		ticket := a.ticket()
		a2.redeem(ticket)
		b.gets("over", "redeem", ticket)
		a2.release()
		b.gets("over", "redeem", ticket)
		b.acquire()
	},
	"a ticket goes there and back without a pause": func(_ *testing.T, a, a2, b *clientProcess) {
		a.acquire("pause", "fencing")
		b.redeem(a.ticket())
		a2.redeem(b.ticket())
		a2.release()
		b.acquire("pause")
		a.redeem(b.ticket())
		a.release()
		b.acquire("pause")
	},
	"a pause follows the crash of a redeemer": func(_ *testing.T, a, a2, b *clientProcess) {
		a.acquire("pause")
		b.redeem(a.ticket(), "short-ttl")
		b.crash()
		a2.findsPause()
	},
	"simultaneous redeemers get one lease at most": func(t *testing.T, a, a2, b *clientProcess) {
		name, leases := a.name, 0
		for round := range 40 {
			a.name = fmt.Sprint(name, round) // a split vote may keep the lock until the ticket expires
			a2.name, b.name = a.name, a.name
			a.acquire("fencing")
			ticket := a.ticket()
			both := []*clientProcess{a2, b, a2}[round%2:][:2]
			for _, c := range both {
				c.send("redeem", ticket)
			}
			answers := []string{both[0].answer(), both[1].answer()}
			for _, c := range both { // a failed attempt must not have brought a used ticket back
				c.send("redeem", ticket)
				answers = append(answers, c.answer())
			}
			won := 0
			for _, answer := range answers {
				if answer == "ok" {
					won++
				}
			}
			require.LessOrEqual(t, won, 1, "round %d: %q", round, answers)
			leases += won
		}
		require.Positive(t, leases)
	},
}

// Binaries of the previous release and of this commit share periods, crash pauses, tickets and queues on real servers.
func TestTheReleasedClient(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	released, present := releases.Program(t, "testdata/client"), buildPresent(t, "testdata/client")
	var servers []*redis.Client
	for _, s := range redistest.Start(t, 3, redisproc.Options{}) {
		servers = append(servers, redistest.Admin(t, s))
	}
	startClient(t, released, "-", servers).gets("ok", "init")

	var scenarios sync.WaitGroup
	scenarios.Go(func() { t.Run("origins", func(t *testing.T) { playOrigins(t, released, present) }) })
	scenarios.Go(func() { t.Run("test mode", func(t *testing.T) { playTestMode(t, released) }) })
	scenarios.Go(func() { t.Run("long TTL", func(t *testing.T) { playLongTickets(t, released, present, servers) }) })

	places := make(chan struct{}, 6) // more than t.Parallel has on two cores: most of the time passes in waiting for a TTL
	for first, programs := range map[string][2]string{"released": {released, present}, "present": {present, released}} {
		for scenario, play := range mixedStories {
			places <- struct{}{}
			scenarios.Go(func() {
				defer func() { <-places }()
				t.Run(first+" first/"+scenario, func(t *testing.T) {
					name := strings.ReplaceAll(first+" "+scenario, " ", "-")
					play(t, startClient(t, programs[0], name, servers), startClient(t, programs[0], name, servers), startClient(t, programs[1], name, servers))
				})
			})
		}
	}
	scenarios.Wait()

	t.Run("waiting", func(t *testing.T) { playWaiting(t, released, present, servers) })
}
