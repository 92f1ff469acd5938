package nodes_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file is the roll-out of the queue: callers of the previous release and of this commit wait for one lock.
// A kind of caller is a word that testdata/client knows; any other word is a plain caller.

// rollOut starts processes of both versions on one lock.
type rollOut struct {
	t        *testing.T
	programs map[string]string
	name     string
	servers  []*redis.Client
}

// start starts the process of a caller such as "released reader", and returns its kind, too.
func (r rollOut) start(caller string) (c *clientProcess, kind string) {
	r.t.Helper()
	version, kind, _ := strings.Cut(caller, " ")
	return startClient(r.t, r.programs[version], r.name, r.servers), kind
}

// awaitKey waits until a key stands on all servers.
func (r rollOut) awaitKey(key string) {
	r.t.Helper()
	require.EventuallyWithT(r.t, func(t *assert.CollectT) {
		for _, s := range r.servers {
			require.EqualValues(t, 1, s.Exists(r.t.Context(), key).Val(), key)
		}
	}, 30*time.Second, 5*time.Millisecond)
}

// awaitTurns waits until the lock has been held n more times.
func (r rollOut) awaitTurns(n int) {
	r.t.Helper()
	turns := func() int {
		count, _ := r.servers[0].Get(r.t.Context(), "turns:"+r.name).Int() // 0 before the first turn
		return count
	}
	want := turns() + n
	require.Eventually(r.t, func() bool { return turns() >= want }, 30*time.Second, 5*time.Millisecond, "the demand gets no turns")
}

// underDemand requires that a waiter gets turns while six callers in three processes want the lock without a pause,
// and that those get turns in between. Every turn checks that the lock has no other holder.
func underDemand(r rollOut, crowd, waiter string) {
	var demand []*clientProcess
	for range 3 {
		c, kind := r.start(crowd)
		c.gets("ok", "demand", kind, "wait")
		demand = append(demand, c)
	}
	c, kind := r.start(waiter)
	for range 2 {
		r.awaitTurns(12)
		c.gets("ok", "turn", kind, "wait")
	}
	for _, c := range demand {
		c.send("rest")
	}
	for _, c := range demand {
		require.Equal(r.t, "ok", c.answer())
	}
}

// afterRelease requires that a waiter that stands in the queue gets what its holders release.
func afterRelease(r rollOut, holder, waiter string) {
	c, kind := r.start(waiter)
	h, held := r.start(holder)
	h.acquire(held)
	queue := "redlock:q:lock:" + r.name
	if kind == "semaphore" {
		other, _ := r.start(holder)
		other.acquire(held)
		queue += "#*"
	}
	c.gets("held", "acquire", kind)
	c.send("acquire", kind, "wait")
	r.awaitKey(queue)
	h.gets("ok", "release")
	require.Equal(r.t, "ok", c.answer())
	h.gets("held", "acquire", held)
}

// beforeReaders requires that a writer that waits for one reader keeps further readers out.
func beforeReaders(r rollOut, reader, writer string) {
	first, _ := r.start(reader)
	late, _ := r.start(reader)
	c, kind := r.start(writer)
	first.acquire("reader")
	late.acquire("reader")
	late.gets("ok", "release")
	c.send("acquire", kind, "wait")
	r.awaitKey("redlock:q:lock:" + r.name)
	late.gets("held", "acquire", "reader")
	late.send("acquire", "reader", "wait")
	first.gets("ok", "release")
	require.Equal(r.t, "ok", c.answer())
	c.gets("ok", "release")
	require.Equal(r.t, "ok", late.answer())
}

// byAsking requires that a holder hears of a request, and that the asking caller goes before an earlier plain waiter.
func byAsking(r rollOut, holder, asker string) {
	h, held := r.start(holder)
	earlier, _ := r.start(holder)
	c, kind := r.start(asker)
	h.acquire(held)
	earlier.send("acquire", held, "wait")
	r.awaitKey("redlock:q:lock:" + r.name)

	c.send("acquire", kind, "wait")
	h.gets("ok", "release-when-asked")
	require.Equal(r.t, "ok", c.answer())

	c.gets("ok", "release")
	require.Equal(r.t, "ok", earlier.answer())
}

var waitingStories = []struct {
	title          string
	play           func(r rollOut, others, waiter string)
	others, waiter string
}{
	{"under demand of", underDemand, "present plain", "released plain"},
	{"under demand of", underDemand, "present fair", "released plain"},
	{"under demand of", underDemand, "present plain", "released fair"},
	{"under demand of", underDemand, "present semaphore", "released semaphore"},
	{"under demand of", underDemand, "present reader", "released writer"},
	{"under demand of", underDemand, "released plain", "present plain"},
	{"under demand of", underDemand, "released fair", "present fair"},
	{"under demand of", underDemand, "released plain", "present reader"},
	{"under demand of", underDemand, "released plain", "present multi-lock"},
	{"under demand of", underDemand, "released semaphore", "present semaphore"},
	{"under demand of", underDemand, "released reader", "present writer"},
	{"asks", byAsking, "released plain", "present asking"},
	{"asks", byAsking, "present plain", "released asking"},
	{"after", afterRelease, "released plain", "present plain"},
	{"after", afterRelease, "released plain", "present reader"},
	{"after", afterRelease, "released plain", "present multi-lock"},
	{"after", afterRelease, "released semaphore", "present semaphore"},
	{"before", beforeReaders, "released reader", "present writer"},
	{"before", beforeReaders, "present reader", "released writer"},
}

func playWaiting(t *testing.T, released, present string, servers []*redis.Client) {
	var scenarios sync.WaitGroup
	places := make(chan struct{}, 6)
	for _, s := range waitingStories {
		places <- struct{}{}
		scenarios.Go(func() {
			defer func() { <-places }()
			name := strings.ReplaceAll(s.waiter+" "+s.title+" "+s.others, " ", "-")
			t.Run(name, func(t *testing.T) {
				s.play(rollOut{t, map[string]string{"released": released, "present": present}, name, servers}, s.others, s.waiter)
			})
		})
	}
	scenarios.Wait()
}
