# promtool test rules incidents.test.yml
# Each check lists all alerts that fire, so a false one fails the test too.
rule_files: [redlock.rules.yml]
evaluation_interval: 15s
tests:
  - name: a holder hangs for 12 minutes, and two scrapes fail
    interval: 15s
    input_series:
      - {series: 'redlock_blocked_seconds', values: 0+15x27 stale _ 450+15x18 stale}
      - {series: 'redlock_waiting', values: 0+4x48 0x20}
      - {series: 'redlock_node_votes{redlock_node="a"}', values: 1x70}
    promql_expr_test:
      - {expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 5m15s, exp_samples: [{labels: '{alertname="RedlockCallersBlocked"}', value: 1}]}
      - {expr: *firing, eval_time: 7m15s, exp_samples: [{labels: '{alertname="RedlockCallersBlocked"}', value: 1}]}
      - {expr: *firing, eval_time: 12m, exp_samples: [{labels: '{alertname="RedlockCallersBlocked"}', value: 1}]}
      - {expr: *firing, eval_time: 13m15s, exp_samples: []}

  - name: a holder hangs, and scrapes are two minutes apart
    interval: 15s
    input_series:
      - {series: 'redlock_blocked_seconds', values: 400 _x7 520}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m45s, exp_samples: [{labels: '{alertname="RedlockCallersBlocked"}', value: 1}]}

  - name: jobs pile up until one acquires the lock
    interval: 15s
    input_series:
      - {series: 'redlock_waiting', values: 0+1x60}
      - {series: 'redlock_acquire_duration_seconds_count{redlock_outcome="acquired"}', values: 5x47 6x12}
      - {series: 'redlock_node_votes{redlock_node="a"}', values: 1x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="RedlockWaitersPileUp"}', value: 1}]}
      - {expr: *firing, eval_time: 12m, exp_samples: []}

  - name: standbys arrive and stay
    interval: 15s
    input_series:
      - {series: 'redlock_waiting', values: 0 1 2 3x120}
      - {series: 'redlock_node_votes{redlock_node="a"}', values: 1x120}
    promql_expr_test:
      - {expr: &firedIn30m 'count_over_time(ALERTS{alertstate="firing"}[30m])', eval_time: 30m, exp_samples: []}

  - name: callers pile up in an outage
    interval: 15s
    input_series:
      - {series: 'redlock_waiting', values: 0+4x60}
      - {series: 'redlock_node_votes{redlock_node="a"}', values: 0x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 12m, exp_samples: [{labels: '{alertname="RedlockNoQuorum"}', value: 1}, {labels: '{alertname="RedlockNodeDown"}', value: 1}]}

  - name: the only server flaps for six minutes
    interval: 15s
    input_series:
      - {series: 'redlock_node_votes{redlock_node="a"}', values: 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m30s, exp_samples: []}
      - {expr: *firing, eval_time: 2m45s, exp_samples: [{labels: '{alertname="RedlockNodeFlaps"}', value: 1}]}
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="RedlockNodeFlaps"}', value: 1}]}
      - {expr: *firing, eval_time: 10m, exp_samples: []}

  - name: one of three servers flaps
    interval: 15s
    input_series:
      - {series: 'redlock_node_votes{redlock_node="a"}', values: 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1 1 0 1x60}
      - {series: 'redlock_node_votes{redlock_node="b"}', values: 1x60}
      - {series: 'redlock_node_votes{redlock_node="c"}', values: 1x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="RedlockNodeFlaps"}', value: 1}]}

  - name: a rolling update interrupts a node three times
    interval: 15s
    input_series:
      - {series: 'redlock_node_votes{redlock_node="a"}', values: 1x4 0 1x4 0 1x4 0 1x120}
    promql_expr_test:
      - {expr: *firedIn30m, eval_time: 30m, exp_samples: []}

  - name: one restart costs a quarantine of 24 s, which all callers wait out
    interval: 15s
    input_series:
      - {series: 'redlock_node_votes{redlock_node="a"}', values: 1x19 0 0 1x120}
    promql_expr_test:
      - {expr: *firedIn30m, eval_time: 30m, exp_samples: []}

  - name: a quarantine refuses requests for the first time, and again later
    interval: 15s
    input_series:
      - {series: 'redlock_node_votes{redlock_node="a"}', values: 1x19 0 1x58 0 1x40}
      - {series: 'redlock_acquire_duration_seconds_count{redlock_outcome="acquired"}', values: 0+750x120}
      - {series: 'redlock_acquire_duration_seconds_count{redlock_outcome="no_quorum"}', values: _x20 600x59 1200x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m15s, exp_samples: []}
      - {expr: *firing, eval_time: 5m30s, exp_samples: &noQuorum [{labels: '{alertname="RedlockNoQuorum"}', value: 1}]}
      - {expr: *firing, eval_time: 8m, exp_samples: []}
      - {expr: *firing, eval_time: 20m30s, exp_samples: *noQuorum}
      - {expr: *firing, eval_time: 23m, exp_samples: []}

  - name: the deadlines of requests run out in a quarantine between two scrapes
    interval: 15s
    input_series:
      - {series: 'redlock_node_votes{redlock_node="a"}', values: 1x60}
      - {series: 'redlock_acquire_duration_seconds_count{redlock_outcome="acquired"}', values: 0+750x60}
      - {series: 'redlock_acquire_duration_seconds_count{redlock_outcome="cancelled"}', values: _x20 450x40}
      - {series: 'redlock_acquires_cancelled_total{redlock_reason="no_quorum"}', values: _x20 450x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m30s, exp_samples: *noQuorum}
      - {expr: *firing, eval_time: 8m, exp_samples: []}

  - name: the only acquire of a quiet process is refused
    interval: 15s
    input_series:
      - {series: 'redlock_node_votes{redlock_node="a"}', values: 1x60}
      - {series: 'redlock_acquire_duration_seconds_count{redlock_outcome="no_quorum"}', values: _x20 1x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m, exp_samples: *noQuorum}

  - name: a busy process is refused once for a stall, often for a holder, and misses scrapes
    interval: 15s
    input_series:
      - {series: 'redlock_node_votes{redlock_node="a"}', values: 1x59 stale _x10 1x50}
      - {series: 'redlock_acquire_duration_seconds_count{redlock_outcome="held"}', values: 0+750x59 stale _x10 53250+750x50}
      - {series: 'redlock_acquires_cancelled_total{redlock_reason="held"}', values: 0+100x59 stale _x10 7100+100x50}
      - {series: 'redlock_acquire_duration_seconds_count{redlock_outcome="no_quorum"}', values: 900x19 901x39 stale _x10 901x50}
    promql_expr_test:
      - {expr: *firedIn30m, eval_time: 30m, exp_samples: []}

  - name: the only server dies
    interval: 15s
    input_series:
      - {series: 'redlock_node_votes{redlock_node="a"}', values: 1x19 0x19 1x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m15s, exp_samples: []}
      - {expr: *firing, eval_time: 5m30s, exp_samples: [{labels: '{alertname="RedlockNoQuorum"}', value: 1}]}
      - {expr: *firing, eval_time: 7m, exp_samples: [{labels: '{alertname="RedlockNoQuorum"}', value: 1}, {labels: '{alertname="RedlockNodeDown"}', value: 1}]}
      - {expr: *firing, eval_time: 10m, exp_samples: []}

  - name: one scrape fails, and later those of ten minutes
    interval: 15s
    input_series:
      - {series: 'up', values: 1x59 0 1x18 0x39 1x60}
      - {series: 'redlock_leases_lost_total', values: 1x59 stale 1x18 stale _x39 1x60}
      - {series: 'redlock_servers_other_total', values: 1x59 stale 1x18 stale _x39 1x60}
    promql_expr_test:
      - {expr: *firedIn30m, eval_time: 45m, exp_samples: []}

  - name: Prometheus is down for ten minutes
    interval: 15s
    input_series:
      - {series: 'up', values: 1x59 _x40 1x80}
      - {series: 'redlock_leases_lost_total', values: 1x59 _x40 1x80}
      - {series: 'redlock_servers_other_total', values: 1x59 _x40 1x80}
    promql_expr_test:
      - {expr: *firedIn30m, eval_time: 45m, exp_samples: []}

  - name: the counters rise while scrapes fail
    interval: 15s
    input_series:
      - {series: 'up', values: 1x59 0x59 1x9}
      - {series: 'redlock_leases_lost_total', values: 1x59 stale _x59 2x9}
      - {series: 'redlock_servers_other_total', values: 1x59 stale _x59 2x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 30m, exp_samples: [{labels: '{alertname="RedlockLeaseLost"}', value: 1}, {labels: '{alertname="RedlockOtherServers"}', value: 1}]}

  - name: a restarted process reaches its old counts
    interval: 15s
    input_series:
      - {series: 'up', values: 1x59 0 1x120}
      - {series: 'redlock_leases_lost_total', values: 1x59 stale _x59 1x60}
      - {series: 'redlock_servers_other_total', values: 1x59 stale _x59 1x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 29m, exp_samples: []}
      - {expr: *firing, eval_time: 30m, exp_samples: [{labels: '{alertname="RedlockLeaseLost"}', value: 1}, {labels: '{alertname="RedlockOtherServers"}', value: 1}]}
      - {expr: *firing, eval_time: 41m, exp_samples: []}

  - name: a restarted process that pushes its metrics reaches its old counts
    interval: 15s
    input_series:
      - {series: 'redlock_leases', values: 0x180}
      - {series: 'redlock_leases_lost_total', values: 1x39 _x80 1x60}
      - {series: 'redlock_servers_other_total', values: 1x39 _x80 1x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 30m, exp_samples: [{labels: '{alertname="RedlockLeaseLost"}', value: 1}, {labels: '{alertname="RedlockOtherServers"}', value: 1}]}
