package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// In each incident of the file, promtool finds that the listed alerts fire, and no others.
func TestAlertsOfIncidents(t *testing.T) { play(t, "prometheus/incidents.test.yml") }

func TestEachAlertLinksToItsSection(t *testing.T) {
	page := read(t, "../docs/troubleshooting.md")
	rules := strings.Split(read(t, "prometheus/redlock.rules.yml"), "- alert: ")[1:]
	require.NotEmpty(t, rules)

	for _, rule := range rules {
		name, _, _ := strings.Cut(rule, "\n")
		require.Regexp(t, `runbook_url: \S+/docs/troubleshooting\.md#`+strings.ToLower(name)+"\n", rule)
		require.Contains(t, page, "\n### "+name+"\n")
	}
}

// The dashboard's queries for lost leases, refused and cancelled acquires and blocked time give the expected sums when
// promtool runs them on these series.
func TestTheDashboardShowsIncidents(t *testing.T) {
	// At 70m the ranges of both panels for losses begin in missed scrapes. Only the restarted process has a new loss.
	text := `tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="a",instance="missed"}', values: 1x8 0 0 1x53 0 0 1x9}
      - {series: 'redlock_leases_lost_total{job="a",instance="missed"}', values: 7x8 stale _ 7x53 stale _ 7x9}
      - {series: 'up{job="a",instance="restarted"}', values: 1x75}
      - {series: 'redlock_leases_lost_total{job="a",instance="restarted"}', values: 1 stale _x66 1x7}
      - {series: 'redlock_acquire_duration_seconds_count{job="a",redlock_outcome="held"}', values: 0+60x75}
      - {series: 'redlock_acquires_cancelled_total{job="a",redlock_reason="held"}', values: 0+120x75}
      - {series: 'redlock_acquires_cancelled_total{job="a",redlock_reason="no_quorum"}', values: 0+240x75}
      - {series: 'redlock_blocked_seconds{job="a"}', values: 0+60x75}
    promql_expr_test:
`
	board := read(t, "grafana/redlock.json")
	fill := strings.NewReplacer("$job", "a", "$__rate_interval", "4m0s")
	for part, want := range map[string]int{"leases_lost": 1, "queue_full": 3, `reason\) .*cancelled`: 6, "blocked_seconds": 4200} {
		queries := regexp.MustCompile(`"expr": "(.*`+part+`.*)"`).FindAllStringSubmatch(board, -1)
		require.NotEmpty(t, queries, part)
		for _, m := range queries {
			text += fmt.Sprintf("      - {expr: \"sum(%s)\", eval_time: 70m, exp_samples: [{labels: '{}', value: %d}]}\n", fill.Replace(m[1]), want)
		}
	}

	file := filepath.Join(t.TempDir(), "test.yml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	play(t, file)
}
