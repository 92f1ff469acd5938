# promtool test rules redlock.rules.test.yml
rule_files: [redlock.rules.yml]
evaluation_interval: 15s
tests:
  - name: one of three nodes is down, then two
    interval: 15s
    input_series:
      - {series: 'redlock_node_votes{job="web", instance="a", redlock_node="redis1"}', values: '1x40'}
      - {series: 'redlock_node_votes{job="web", instance="a", redlock_node="redis2"}', values: '1x20 0x20'}
      - {series: 'redlock_node_votes{job="web", instance="a", redlock_node="redis3"}', values: '0x40'}
    alert_rule_test:
      - {eval_time: 1m, alertname: RedlockNodeDown}
      - eval_time: 3m
        alertname: RedlockNodeDown
        exp_alerts:
          - exp_labels: {job: web, redlock_node: redis3, severity: warning}
            exp_annotations:
              summary: redis3 does not vote
              description: Locking continues while a quorum of the nodes votes. redlock check says what to do.
              runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlocknodedown
      - {eval_time: 5m, alertname: RedlockNoQuorum}
      - eval_time: 6m
        alertname: RedlockNoQuorum
        exp_alerts:
          - exp_labels: {job: web, instance: a, severity: critical}
            exp_annotations:
              summary: "a is refused locks for want of a quorum"
              description: redlock check says what is wrong with each node, and what to do. If the outage is over, the log has its cause.
              runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlocknoquorum

  - name: the first loss of a process counts, too, and the end of max hold does not
    interval: 15s
    input_series:
      - {series: 'redlock_leases_lost_total{job="web", redlock_reason="expired"}', values: '_x8 1x40'}
      - {series: 'redlock_leases_lost_total{job="web", redlock_reason="max_hold"}', values: '0+1x48'}
      - {series: 'redlock_servers_other_total{job="web", redlock_node="redis1"}', values: '_x8 1x80'}
    alert_rule_test:
      - {eval_time: 1m, alertname: RedlockLeaseLost}
      - eval_time: 3m
        alertname: RedlockLeaseLost
        exp_alerts:
          - exp_labels: {job: web, redlock_reason: expired, severity: warning}
            exp_annotations:
              summary: web lost leases before their release (expired)
              description: "Work that ignored its context may have overlapped with the next holder. expired: the process stalled; no_quorum: too few nodes answered; taken: the keys were deleted or lost; broken: redlock break was used."
              runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlockleaselost
      - {eval_time: 9m, alertname: RedlockLeaseLost}
      - eval_time: 3m
        alertname: RedlockOtherServers
        exp_alerts:
          - exp_labels: {job: web, redlock_node: redis1, severity: critical}
            exp_annotations:
              summary: "A client does not vote on redis1 but on other servers: a lock may have two holders"
              description: Give every client the same list of nodes. The log of web names the other servers.
              runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlockotherservers
      - {eval_time: 15m, alertname: RedlockOtherServers}

  - name: renewals fail, and callers wait
    interval: 15s
    input_series:
      - {series: 'redlock_renewal_duration_seconds_count{job="web", instance="a", redlock_outcome="renewed"}', values: '0+5x80'}
      - {series: 'redlock_renewal_duration_seconds_count{job="web", instance="a", redlock_outcome="no_quorum"}', values: '0x20 1+1x60'}
      - {series: 'redlock_acquire_duration_seconds_bucket{job="web", redlock_outcome="acquired", le="20"}', values: '0x80'}
      - {series: 'redlock_acquire_duration_seconds_bucket{job="web", redlock_outcome="acquired", le="60"}', values: '0+10x80'}
      - {series: 'redlock_acquire_duration_seconds_bucket{job="web", redlock_outcome="acquired", le="+Inf"}', values: '0+10x80'}
    alert_rule_test:
      - {eval_time: 5m, alertname: RedlockRenewalsFail}
      - eval_time: 8m
        alertname: RedlockRenewalsFail
        exp_alerts:
          - exp_labels: {job: web, instance: a, severity: warning}
            exp_annotations:
              summary: Renewals of a fail
              description: A lease survives a failed renewal, but is lost if renewals keep failing until it expires. Run redlock check.
              runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlockrenewalsfail
      - eval_time: 12m
        alertname: RedlockWaitsLong
        exp_alerts:
          - exp_labels: {job: web, severity: warning}
            exp_annotations:
              summary: 5 % of the callers of web wait for a lock for more than 58s
              description: Work under the lock is slower, or there are more callers. redlock top shows the locks with the most waiters.
              runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlockwaitslong

  - name: with classes, a busy lock that is quick does not hide a slow one
    interval: 15s
    input_series:
      - {series: 'redlock_acquire_duration_seconds_bucket{job="web", redlock_name="order", redlock_outcome="acquired", le="20"}', values: '0+1000x80'}
      - {series: 'redlock_acquire_duration_seconds_bucket{job="web", redlock_name="order", redlock_outcome="acquired", le="60"}', values: '0+1000x80'}
      - {series: 'redlock_acquire_duration_seconds_bucket{job="web", redlock_name="order", redlock_outcome="acquired", le="+Inf"}', values: '0+1000x80'}
      - {series: 'redlock_acquire_duration_seconds_bucket{job="web", redlock_name="report", redlock_outcome="acquired", le="20"}', values: '0x80'}
      - {series: 'redlock_acquire_duration_seconds_bucket{job="web", redlock_name="report", redlock_outcome="acquired", le="60"}', values: '0+10x80'}
      - {series: 'redlock_acquire_duration_seconds_bucket{job="web", redlock_name="report", redlock_outcome="acquired", le="+Inf"}', values: '0+10x80'}
      - {series: 'redlock_leases_lost_total{job="web", redlock_name="order", redlock_reason="taken"}', values: '_x8 1x40'}
      - {series: 'redlock_leases_lost_total{job="web", redlock_name="report", redlock_reason="closed"}', values: '_x8 1x40'}
    alert_rule_test:
      - eval_time: 3m
        alertname: RedlockLeaseLost
        exp_alerts:
          - exp_labels: {job: web, redlock_name: order, redlock_reason: taken, severity: warning}
            exp_annotations:
              summary: web lost leases of order before their release (taken)
              description: "Work that ignored its context may have overlapped with the next holder. expired: the process stalled; no_quorum: too few nodes answered; taken: the keys were deleted or lost; broken: redlock break was used."
              runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlockleaselost
      - eval_time: 12m
        alertname: RedlockWaitsLong
        exp_alerts:
          - exp_labels: {job: web, redlock_name: report, severity: warning}
            exp_annotations:
              summary: 5 % of the callers of web wait for a lock of report for more than 58s
              description: Work under the lock is slower, or there are more callers. redlock top shows the locks with the most waiters.
              runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlockwaitslong
