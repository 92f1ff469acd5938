// Package deploy has no code: its folder holds files to run the lock with, and these tests try them.
package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/promredlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// metrics are the names that promredlock serves.
func metrics(t *testing.T) map[string]bool {
	t.Helper()
	m := promredlock.New()
	l, nodes := redlocktest.NewLocker(t, 1, redlock.WithHooks(m.Hooks()))
	m.Watch(l)

	// Some metrics need a caller that is blocked until its deadline.
	nodes.At(0).Put("lock:a", "another", time.Hour)
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	_, err := l.Acquire(ctx, "a")
	require.ErrorIs(t, err, redlock.ErrHeld)

	h := m.Hooks() // a metric is served from its first event on
	h.AcquireDone(t.Context(), redlock.AcquireEvent{})
	h.Released(t.Context(), redlock.ReleaseEvent{})
	h.Renewed(redlock.RenewEvent{})
	h.Lost(redlock.LostEvent{})
	h.OtherServers(redlock.OtherServersEvent{Nodes: []string{"x"}})
	w := httptest.NewRecorder()
	m.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))
	names := make(map[string]bool)
	for _, line := range regexp.MustCompile(`(?m)^# TYPE (\w+) (\w+)$`).FindAllStringSubmatch(w.Body.String(), -1) {
		names[line[1]] = true
		if line[2] == "histogram" {
			names[line[1]+"_bucket"], names[line[1]+"_count"], names[line[1]+"_sum"] = true, true, true
		}
	}
	return names
}

// The dashboard and the rules ask for metrics that there are.
func TestDashboardAndRules_QueryOnlyExistingMetrics(t *testing.T) {
	var there map[string]bool
	synctest.Test(t, func(t *testing.T) { there = metrics(t) })

	var board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	raw, err := os.ReadFile("grafana/redlock.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(raw, &board))
	require.NotEmpty(t, board.Panels)
	asked := ""
	for _, p := range board.Panels {
		require.NotEmpty(t, p.Targets, p.Title)
		for _, target := range p.Targets {
			asked += target.Expr + "\n"
		}
	}

	rules, err := os.ReadFile("prometheus/redlock.rules.yml")
	require.NoError(t, err)
	for _, expr := range regexp.MustCompile(`(?ms)expr:(.*?)\n        (?:for|labels):`).FindAllSubmatch(rules, -1) {
		asked += string(expr[1]) + "\n"
	}

	// Labels begin with the same prefix as metrics, so the groupings and selectors are cut out first.
	names := regexp.MustCompile(`\bredlock_\w+`).FindAllString(regexp.MustCompile(`\bby \([^)]*\)|\{[^}]*\}`).ReplaceAllString(asked, ""), -1)
	require.Greater(t, len(names), 20)
	for _, name := range names {
		require.True(t, there[name], "%s is no metric of promredlock", name)
	}
}

// The alerts come when they should, by the rules' own tests.
func TestAlerts(t *testing.T) { play(t, "prometheus/redlock.rules.test.yml") }

// A process has no counter of losses before its first one, so that one is no increase. The dashboard shows it all
// the same, also when the process has ended, and not for ever.
func TestTheDashboardShowsAFirstLoss(t *testing.T) {
	text := `tests:
  - interval: 1m
    input_series:
      - {series: 'redlock_leases_lost_total{job="a",instance="lives",redlock_reason="taken"}', values: _ _ 1+0x90}
      - {series: 'redlock_leases_lost_total{job="a",instance="ends",redlock_reason="taken"}', values: _ _ 1 stale}
    promql_expr_test:
`

	queries := regexp.MustCompile(`"expr": "(.*redlock_leases_lost_total.*)"`).FindAllStringSubmatch(read(t, "grafana/redlock.json"), -1)
	require.Len(t, queries, 2)
	for _, m := range queries {
		query := strings.NewReplacer("$job", "a", "$__rate_interval", "4m0s").Replace(m[1])
		for at, want := range map[string]int{"4m": 2, "80m": 0} {
			text += fmt.Sprintf("      - {expr: \"sum(%s)\", eval_time: %s, exp_samples: [{labels: '{}', value: %d}]}\n", query, at, want)
		}
	}

	file := filepath.Join(t.TempDir(), "test.yml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	play(t, file)
}

// Twenty callers wait for orders all the time, and half a caller for reports, whose callers are refused more often.
func TestTheDashboardShowsContentionByClass(t *testing.T) {
	queries := regexp.MustCompile(`"expr": "(sum by \(redlock_name\).*)"`).FindAllStringSubmatch(read(t, "grafana/redlock.json"), -1)
	require.Len(t, queries, 2)
	fill := strings.NewReplacer("$job", "a", "$__rate_interval", "4m0s")

	text := `tests:
  - interval: 1m
    input_series:
      - {series: 'redlock_acquire_duration_seconds_sum{job="a",redlock_name="order",redlock_outcome="acquired"}', values: 0+960x10}
      - {series: 'redlock_acquire_duration_seconds_sum{job="a",redlock_name="order",redlock_outcome="cancelled"}', values: 0+240x10}
      - {series: 'redlock_acquire_duration_seconds_sum{job="a",redlock_name="report",redlock_outcome="held"}', values: 0+30x10}
      - {series: 'redlock_acquire_duration_seconds_count{job="a",redlock_name="order",redlock_outcome="acquired"}', values: 0+600x10}
      - {series: 'redlock_acquire_duration_seconds_count{job="a",redlock_name="report",redlock_outcome="held"}', values: 0+120x10}
    promql_expr_test:
      - expr: "` + fill.Replace(queries[0][1]) + `"
        eval_time: 8m
        exp_samples: [{labels: '{redlock_name="order"}', value: 20}, {labels: '{redlock_name="report"}', value: 0.5}]
      - expr: "` + fill.Replace(queries[1][1]) + `"
        eval_time: 8m
        exp_samples: [{labels: '{redlock_name="report"}', value: 2}]
`

	file := filepath.Join(t.TempDir(), "test.yml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	play(t, file)
}

// play runs a file of tests for Prometheus.
func play(t *testing.T, file string) {
	t.Helper()
	promtool := testmain.NeedProgram(t, "promtool")
	out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", file).CombinedOutput()
	require.NoError(t, err, "%s", out)
}
