package main

import (
	"bytes"
	"context"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) {
	underTest = []redlock.Option{redlock.WithNodeTimeout(time.Second)} // the tests share the machine
	if childMain() {
		return
	}
	quiet()
	// rueidis closes a Cluster's old connections after a sleep of 5 s, which its Close does not end.
	// Nor does go-redis' Close end the sleep between its dials of a dead server.
	testmain.Run(m, goleak.IgnoreAnyFunction("github.com/redis/rueidis.(*clusterClient)._refresh.func2"),
		goleak.IgnoreAnyFunction("github.com/redis/go-redis/v9/internal/pool.(*ConnPool).tryDial"))
}

// tiny is enough to see that a scenario works, and too little to judge speed.
func tiny() plan {
	p := newPlan(1, 20)
	p.load, p.faulty = 30*time.Millisecond, 20
	p.handovers, p.contention = 2, 40*time.Millisecond
	p.hoard = hoard{leases: 20, hold: 50 * time.Millisecond}
	p.network = networkPlan{
		impls: p.network.impls, rtt: 2 * time.Millisecond, callers: 2, warm: 2, window: 2, repeats: 1,
		rest: time.Millisecond, span: time.Millisecond, limit: patience,
		crowds: [2]int{2, 3}, permits: 3, waiters: 3, buyers: 6, saleLimit: patience,
	}
	p.progress = io.Discard
	return p
}

// TestScenarios runs each scenario with tiny counts and checks what must hold
// however slow the machine is.
func TestScenarios(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)

	for _, s := range scenarios() {
		t.Run(s.id, func(t *testing.T) {
			p := tiny()
			n := s.sizes[len(s.sizes)-1]
			r, err := s.run(t.Context(), &p, n)
			if err != nil {
				t.Fatal(err)
			}

			// Only this library's problems fail the test. Those of its peers are logged.
			for _, text := range r.Problems {
				if strings.HasPrefix(text, nameRedlock) {
					t.Error(text)
				} else {
					t.Log(text)
				}
			}

			// Every acquisition succeeds, no lease is lost and no key is left, as far as the scenario measures these.
			metrics := []string{mSuccess, mKeys}
			switch s.id {
			case "S8":
				metrics = []string{mLost, mKeys}
			case "S3e":
				metrics = []string{mKeys}
			}
			for _, metric := range metrics {
				v := r.Values[metric][nameRedlock]
				if len(v) == 0 {
					t.Errorf("%s was not measured", metric)
				}
				for _, v := range v {
					if metric == mSuccess && v != 1 || metric != mSuccess && v != 0 {
						t.Errorf("%s = %v", metric, v)
					}
				}
			}

			// The scenario measures what its targets need. Whether it reaches them depends on the machine.
			for _, target := range targets() {
				if target.scenario != s.id || target.n != n {
					continue
				}
				if _, ok := target.hold(r); !ok {
					t.Errorf("nothing to hold against the target for %s × %s", target.metric, target.of)
				}
			}
		})
	}
}

// TestProgram runs the program as make does, and reads its table.
func TestProgram(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)

	var out, progress bytes.Buffer
	file := filepath.Join(t.TempDir(), "out.json")
	args := []string{"-rounds", "1", "-n", "20", "-run", "^S1$", "-json", file}
	if code := run(t.Context(), args, &out, &progress); code != 0 {
		t.Fatalf("status %d\n%s%s", code, &out, &progress)
	}
	for _, want := range []string{"allocs/pair", "× redsync", "≤ 0.75", "best peer", "targets missed"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
	if text, err := os.ReadFile(file); err != nil || !bytes.Contains(text, []byte(`"p50 µs"`)) {
		t.Errorf("%v: %.200s", err, text)
	}

	if code := run(t.Context(), []string{"-rounds", "0"}, io.Discard, io.Discard); code != 2 {
		t.Errorf("no rounds: status %d", code)
	}

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if code := run(ended, nil, io.Discard, io.Discard); code != 1 {
		t.Errorf("interrupted: status %d", code)
	}
}

// A target is judged by the median of the rounds' ratios to the peer, with 5 % of slack. For keys and failures one bad
// round misses the target, and without the peer's values there is no result.
func TestTargets(t *testing.T) {
	for name, c := range map[string]struct {
		t          target
		mine, ref  []float64
		want       float64
		reached    bool
		unmeasured bool
	}{
		"within 5 %":              {t: target{metric: mP50, of: nameRedsync, limit: 1}, mine: []float64{104, 90, 210}, ref: []float64{100, 100, 100}, want: 1.04, reached: true},
		"over 5 %":                {t: target{metric: mP50, of: nameRedsync, limit: 1}, mine: []float64{106}, ref: []float64{100}, want: 1.06},
		"round by round":          {t: target{metric: mP50, of: nameRedsync, limit: 1}, mine: []float64{10, 100, 1000}, ref: []float64{20, 100, 500}, want: 1, reached: true},
		"at least":                {t: target{metric: mRate, of: nameRedsync, limit: 7, atLeast: true}, mine: []float64{67}, ref: []float64{10}, want: 6.7, reached: true},
		"not at least":            {t: target{metric: mRate, of: nameRedsync, limit: 7, atLeast: true}, mine: []float64{66}, ref: []float64{10}, want: 6.6},
		"one key is too many":     {t: target{metric: mKeys, limit: 0}, mine: []float64{0, 0, 1}, want: 0},
		"no key":                  {t: target{metric: mKeys, limit: 0}, mine: []float64{0, 0}, want: 0, reached: true},
		"one failure is too many": {t: target{metric: mSuccess, limit: 1, atLeast: true}, mine: []float64{1, 0.99, 1}, want: 1},
		"no peer":                 {t: target{metric: mP50, of: nameRedsync, limit: 1}, mine: []float64{1}, unmeasured: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecord("", 1)
			for _, v := range c.mine {
				r.add(c.t.metric, nameRedlock, v)
			}
			for _, v := range c.ref {
				r.add(c.t.metric, c.t.of, v)
			}

			got, ok := c.t.hold(r)
			if ok == c.unmeasured {
				t.Fatalf("measured: %v", ok)
			}
			if ok && (math.Abs(got.median-c.want) > 1e-9 || got.reached != c.reached) {
				t.Errorf("got %+v, want %v, reached %v", got, c.want, c.reached)
			}
		})
	}
}

// TestOverlapIsSeen has a lock that locks nothing: the check must notice.
func TestOverlapIsSeen(t *testing.T) {
	p := tiny()
	r := newRecord("S1", 1)
	checkOverlap(t.Context(), &p, r, maker{name: "none"}, noLock{})
	if len(r.Problems) != 1 || !strings.Contains(r.Problems[0], "overlaps") {
		t.Errorf("problems: %q", r.Problems)
	}
}

type noLock struct{}

func (noLock) pair(context.Context, string, bool) error { return nil }
func (noLock) close()                                   {}
func (noLock) lock(context.Context, string) (func() error, error) {
	return func() error { return nil }, nil
}
