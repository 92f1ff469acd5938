package builtin

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redlocktest"
)

// recorded is what a recorder writes when told so.
func recorded(t *testing.T, tell func(*recorder)) []byte {
	t.Helper()
	path := filepath.Join(t.TempDir(), "h.jsonl")
	file, err := os.Create(path)
	require.NoError(t, err)
	r := &recorder{file: file}
	tell(r)
	require.NoError(t, r.close())
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return text
}

func TestAnOperationUnderWayAtADeathIsUnknown(t *testing.T) {
	acquire := judge.Op{Client: "c/w1", Kind: judge.Acquire, Name: "n", Start: 10}
	got := acquire
	got.Token = "t"
	got.End = 20
	got.Until = 100
	got.Outcome = judge.OK
	release := judge.Op{Client: "c/w1", Kind: judge.Release, Name: "n", Token: "t", Start: 30}
	other := judge.Op{Client: "c/w2", Kind: judge.Acquire, Name: "n", Start: 10}
	text := recorded(t, func(r *recorder) {
		r.begin(acquire)
		r.begin(other)
		r.done(got)
		r.begin(release)
	})

	h, err := ReadHistory(text, 50)
	require.NoError(t, err)
	release.Outcome = judge.Unknown
	release.End = 50
	other.Outcome = judge.Unknown
	other.End = 50
	require.Equal(t, judge.History{got, other, release}, h)
	require.True(t, judge.Judge(h, judge.Options{TTL: time.Second}).OK())

	// It dies while it writes that it begins to release: then it has not begun.
	h, err = ReadHistory(text[:len(text)-5], 50)
	require.NoError(t, err)
	require.Equal(t, judge.History{got, other}, h)

	// What is broken elsewhere is no death.
	_, err = ReadHistory(bytes.Replace(text, []byte(`{"c":"c/w1","k":"acquire","n":"n","t"`), []byte(`{"c":`), 1), 50)
	require.ErrorContains(t, err, "history line ")

	h, err = ReadHistory(nil, 50)
	require.NoError(t, err)
	require.Empty(t, h)
}

// A built-in client without faults writes a history that the judge accepts, with a release for each grant, checks and renewals.
func TestAClientRecordsWhatItDoes(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	server, err := redisproc.Start(t.Context(), redisproc.Options{})
	require.NoError(t, err)
	defer func() { _ = server.Close() }()
	proxy, err := faultproxy.New(server.Addr())
	require.NoError(t, err)
	defer proxy.Close()

	origin, err := runclock.Monotonic()
	require.NoError(t, err)
	o := Spec{
		Client: "me", File: filepath.Join(t.TempDir(), "me.jsonl"), Nodes: []testbed.Route{{URL: server.Addr(), Proxies: map[string]string{server.Addr(): proxy.Addr()}}},
		Names: 1, Workers: 3, Origin: origin,
		Settings: testbed.Settings{
			Prefix: "p:", TTL: 300 * time.Millisecond, MaxTTL: 300 * time.Millisecond, BestEffort: true, // no quarantine to wait for
			NodeTimeout: 250 * time.Millisecond, // or a release on a busy machine is of unknown outcome
		},
	}
	text, err := json.Marshal(o)
	require.NoError(t, err)

	in, parent := io.Pipe()
	heard, out := io.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- childMain(in, out)
		_ = out.Close()
	}()
	_, err = parent.Write(append(text, '\n'))
	require.NoError(t, err)

	// Of so many holds some are long enough to be renewed, but once in 30 000 runs.
	told := bufio.NewReader(heard)
	for grants := 0; grants < 40; {
		line, err := told.ReadString('\n')
		require.NoError(t, err)
		grants, err = strconv.Atoi(strings.TrimSpace(line))
		require.NoError(t, err)
	}

	require.NoError(t, parent.Close())
	_, _ = io.Copy(io.Discard, told)
	require.NoError(t, <-done)
	require.Positive(t, proxy.Stats().Accepted, "it goes through the proxy")

	raw, err := os.ReadFile(o.File)
	require.NoError(t, err)
	h, err := ReadHistory(raw, 0)
	require.NoError(t, err)
	v := judge.Judge(h, judge.Options{TTL: o.Settings.TTL})
	require.True(t, v.OK(), v)
	require.Zero(t, v.Unknowns)

	kinds := make(map[judge.Kind]int)
	for _, op := range h {
		kinds[op.Kind]++
	}
	require.GreaterOrEqual(t, v.Grants, 40)
	require.Equal(t, v.Grants, kinds[judge.Release])
	require.GreaterOrEqual(t, kinds[judge.Check], v.Grants)
	require.Positive(t, kinds[judge.Extend], "a hold of 100 ms is renewed")
}

// A worker can be held up between writing down its release and calling Release. The lease is renewed meanwhile.
func TestARenewalAfterTheReleaseBeganIsNoViolation(t *testing.T) {
	const ttl = 10 * time.Second
	locker, _ := redlocktest.NewLocker(t, 3, redlock.WithTTL(ttl), redlock.WithNodeTimeout(time.Second))
	now, err := runclock.New(0)
	require.NoError(t, err)

	text := recorded(t, func(r *recorder) {
		w := &worker{name: "w", client: &client{o: &Spec{Settings: testbed.Settings{TTL: ttl, MaxTTL: ttl}}, clock: now, rec: r, open: map[string]*holding{}, last: map[string]grant{}}}
		acquire := judge.Op{Client: w.name, Kind: judge.Acquire, Name: "n", Start: now.Now()}
		lease, err := locker.Acquire(t.Context(), acquire.Name)
		require.NoError(t, err)
		acquire.End = now.Now()
		r.begin(w.beginRelease(w.recordGrant(&acquire, lease)))
		time.Sleep(10 * runclock.AnchorSlack)
		require.NoError(t, lease.Extend(t.Context(), ttl))
		w.renewed(redlock.RenewEvent{Names: lease.Names(), Until: lease.Until()})
		require.NoError(t, lease.Release(t.Context()))
	})

	history, err := ReadHistory(text, now.Now())
	require.NoError(t, err)
	require.Empty(t, judge.Judge(history, judge.Options{TTL: ttl}).Violations)
}
