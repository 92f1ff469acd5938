package nodes_test

import (
	"bufio"
	"bytes"
	"flag"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file plays failovers on real servers under processes of testdata/service. With -v it prints the tables of
// docs/topologies.md. It requires only what no load can change: one holder at a time, and locks in the end.

var tableLogs = flag.Bool("table-logs", false, "print what the processes of the failover tables log")

const (
	tablePatience = 3 * redisproc.Patience
	tableLocks    = 4                // of each holder
	tableWatch    = 30 * time.Second // after the event, at least: longer than any quarantine
	tableTail     = 12 * time.Second // after locks are granted again: longer than a lease
)

type tableRow struct {
	client string // a key of tableStages
	event  tableEvent
}

var failoverRows = []tableRow{
	{client: "NewClient", event: onCrash},
	{client: "NewClient", event: onPlanned},
	{client: "NewClient", event: onPartition},
	{client: "NewClient", event: onRunsOn},
	{client: "NewClient", event: onCutOff},
	{client: "NewClient", event: onCutOffGuarded},
	{client: "NewClient", event: onEmpty},
	{client: "NewClient", event: onEmptyFromLone},
	{client: "Endpoint", event: onCrash},
	{client: "Endpoint", event: onPlanned},
	{client: "Endpoint", event: onPartition},
	{client: "Endpoint", event: onRunsOn},
	{client: "Endpoint", event: onCutOff},
	{client: "Endpoint", event: onCutOffGuarded},
	{client: "Endpoint", event: onEmpty},
	{client: "Endpoint", event: onEmptyFromLone},
	{client: "NewFailoverClient", event: onCrash},
	{client: "NewFailoverClient", event: onPlanned},
	{client: "NewFailoverClient", event: onPartition},
	{client: "NewFailoverClient", event: onRunsOn},
	{client: "NewClusterClient", event: onCrash},
	{client: "NewClusterClient", event: onPlanned},
	{client: "NewClusterClient", event: onPartition},
	{client: "NewClusterClient", event: onReshard},
	{client: "NewClusterClient", event: onIdleSlots},
}

// rowsBeside are the rows in which the previous release takes part.
var rowsBeside = []tableRow{
	{client: "NewFailoverClient", event: onPlanned},
	{client: "NewClusterClient", event: onReshard},
	{client: "NewClusterClient", event: onIdleSlots},
	{client: "NewClient", event: onCrash},
	{client: "NewClient", event: onPlanned},
	{client: "NewClient", event: onRunsOn},
	{client: "Endpoint", event: onPlanned},
	{client: "Endpoint", event: onRunsOn},
}

// Through each event of failoverRows, and in each company, a lock has one holder at a time, and locks are granted in the end.
func TestFailoverTable(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	present := buildPresent(t, "testdata/service")
	t.Parallel()
	startRows(t, failoverRows, companies, map[string]string{"present": present}).Wait()
}

// The claims of TestFailoverTable also hold for the rows of rowsBeside, in which processes of the previous release take part.
func TestFailoversBesideReleases(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)

	// Both are built before any row plays, which the compiler would starve.
	programs := map[string]string{"present": buildPresent(t, "testdata/service"), "released": releases.Program(t, "testdata/service")}
	t.Parallel()
	startRows(t, rowsBeside, []company{alone}, programs).Wait()
}

// tablePlaces bounds the rows that play at once. They mostly wait, so it is more than t.Parallel allows; but all of them
// would starve this process, which has their proxies.
var tablePlaces = make(chan struct{}, 12)

// startRows starts the rows side by side, and returns when the last has a place.
// programs has a program for each version.
func startRows(t *testing.T, rows []tableRow, in []company, programs map[string]string) *sync.WaitGroup {
	playing := new(sync.WaitGroup)
	for _, with := range in {
		// Each version has processes of its own, and a crowd its bystanders. If they starve each other, none gets an answer
		// within its node timeout.
		places := len(programs)
		if with == inCrowd {
			places++
		}

		for _, row := range rows {
			startInPlaces(t, playing, places, row.client+with.suffix+"/"+string(row.event), func(t *testing.T) { row.play(t, with, programs) })
		}
	}
	return playing
}

// startInPlace waits for one of tablePlaces, and starts a subtest there.
func startInPlace(t *testing.T, playing *sync.WaitGroup, name string, play func(*testing.T)) {
	startInPlaces(t, playing, 1, name, play)
}

// startInPlaces is startInPlace for a subtest that takes n places. It takes them one by one, so only a few goroutines
// may ask for several at once.
func startInPlaces(t *testing.T, playing *sync.WaitGroup, n int, name string, play func(*testing.T)) {
	for range n {
		tablePlaces <- struct{}{}
	}

	playing.Go(func() {
		defer func() {
			for range n {
				<-tablePlaces
			}
		}()
		t.Run(name, play)
	})
}

// play gives each version a holder, and on either side of the event a rival for all locks and a caller of free ones.
func (r tableRow) play(t *testing.T, with company, programs map[string]string) {
	stage, seen := tableStages[r.client](t, r.event), &tenures{all: map[tenureID]tenure{}}
	with.Join(t, stage.masters...)
	if out, err := exec.CommandContext(t.Context(), programs["present"], stage.url, "init").CombinedOutput(); err != nil {
		t.Logf("init failed, so the holders wait for a quarantine: %s", out)
	}
	if with == inCrowd {
		stage.startCrowd(t)
	}

	versions, locks := slices.Sorted(maps.Keys(programs)), []string{}
	for _, v := range versions {
		for i := range tableLocks {
			locks = append(locks, fmt.Sprint(v, i))
		}
		seen.start(t, v+" holder", programs[v], stage.holderURL, "hold", locks[len(locks)-tableLocks:]...)
		seen.await(t, v+" holder", tableLocks, time.Time{})
	}
	join := func(when string) {
		for _, v := range versions {
			seen.start(t, v+when+" rival", programs[v], stage.url, "hold", locks...)
			seen.start(t, v+when+" caller", programs[v], stage.url, "free")
		}
		for _, v := range versions {
			seen.await(t, v+when+" caller", 1, time.Time{})
		}
	}
	join("")
	<-time.After(4 * time.Second) // every lease has been renewed

	struck := time.Now()
	stage.strike()
	took, watched := time.Since(struck), time.After(tableWatch)
	join(" late")
	time.Sleep(tableTail)
	<-watched
	end := time.Now()

	for _, v := range versions {
		seen.await(t, v+" caller", 1, end)
		overlap, lasts := longestOverlap(seen.of(""))
		lost := slices.DeleteFunc(seen.of(v + " holder")[:tableLocks], func(h tenure) bool { return !h.lost })
		t.Logf("%s, %s: overlap %.1f s (to the end: %t), %d of %d leases lost, %.1f s without a grant, new master after %.1f s",
			t.Name(), v, overlap.Seconds(), lasts, len(lost), tableLocks, longestGap(seen.of(v+" caller"), struck).Seconds(), took.Seconds())
		assert.Zero(t, overlap, "two holders")
	}
}

type tenureID struct {
	process, lock string
	from          time.Time
}

// tenure is the time in which a process has worked under one lease.
type tenure struct {
	tenureID
	to   time.Time
	lost bool
}

// tenures collects what the processes of one row print.
type tenures struct {
	mu  sync.Mutex
	all map[tenureID]tenure
}

func (s *tenures) start(t *testing.T, process, program, url, verb string, locks ...string) {
	t.Helper()
	cmd, logged := exec.CommandContext(t.Context(), program, append([]string{url, verb}, locks...)...), new(bytes.Buffer)
	cmd.Stderr = logged
	_, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())

	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if err := s.add(process, lines.Text()); err != nil {
				t.Error(err)
			}
		}
		assert.Error(t, t.Context().Err(), "the %s has ended early", process)
	})

	t.Cleanup(func() {
		reading.Wait()
		_ = cmd.Wait() // the test's context has killed it
		assert.NotContains(t, logged.String(), "DATA RACE")
		if t.Failed() || *tableLogs {
			t.Logf("%s, %s:\n%s", t.Name(), process, logged)
		}
	})
}

func (s *tenures) add(process, line string) error {
	var word, lock string
	var from, to int64
	if _, err := fmt.Sscan(line, &word, &lock, &from, &to); err != nil {
		return err
	}
	s.put(tenure{tenureID{process, lock, time.Unix(0, from)}, time.Unix(0, to), word == "lost"})
	return nil
}

// put records a tenure, or its new end.
func (s *tenures) put(h tenure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all[h.tenureID] = h
}

// of returns the tenures of a process, or all for "", in the order of their beginnings.
func (s *tenures) of(process string) []tenure {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := slices.DeleteFunc(slices.Collect(maps.Values(s.all)), func(h tenure) bool { return process != "" && h.process != process })
	slices.SortFunc(own, func(a, b tenure) int { return a.from.Compare(b.from) })
	return own
}

// await waits until a process has acquired n locks after a time.
func (s *tenures) await(t *testing.T, process string, n int, after time.Time) {
	t.Helper()
	require.Eventually(t, func() bool {
		own := s.of(process)
		return len(own) >= n && own[len(own)-n].from.After(after)
	}, tablePatience, 200*time.Millisecond, "the %s gets no lock", process)
}

// longestOverlap returns the longest time in which two tenures shared a lock, and whether both still last.
func longestOverlap(sorted []tenure) (longest time.Duration, lasts bool) {
	for i, a := range sorted {
		for _, b := range sorted[i+1:] {
			if !b.from.Before(a.to) {
				break
			}
			if shared := min(a.to.Sub(b.from), b.to.Sub(b.from)); a.lock == b.lock && shared > longest {
				longest, lasts = shared, !a.lost && !b.lost
			}
		}
	}
	return longest, lasts
}

// longestGap returns the longest wait for the next tenure since a time.
func longestGap(sorted []tenure, since time.Time) (longest time.Duration) {
	for _, h := range sorted {
		if h.from.After(since) {
			longest, since = max(longest, h.from.Sub(since)), h.from
		}
	}
	return longest
}

func TestTenureCheckerRejectsBadInput(t *testing.T) {
	seen := &tenures{all: map[tenureID]tenure{}}
	for _, line := range []string{"held x 10 20", "held y 15 90", "lost x 10 50", "held x 43 90"} {
		require.NoError(t, seen.add("holder", line))
	}
	require.ErrorIs(t, seen.add("holder", "held x"), io.EOF)
	overlap, lasts := longestOverlap(seen.of(""))
	require.Equal(t, 7*time.Nanosecond, overlap)
	require.False(t, lasts)
	require.Equal(t, 28*time.Nanosecond, longestGap(seen.of("holder"), time.Unix(0, 12)))
}
