# Alert rules for redlock, for the metrics of promredlock and of otelredlock in Prometheus.
# With classes of names, the alerts for lost leases and long waits name the class of locks.
# docs/troubleshooting.md#alerts has the cause and the remedy for each alert.
# In prometheus.yml: rule_files: [redlock.rules.yml]
groups:
  - name: redlock
    rules:
      - alert: RedlockNoQuorum
        expr: sum by (job, instance) (redlock_node_votes) <= count by (job, instance) (redlock_node_votes) / 2
        for: 30s # longer than the default quarantine after a restart or failover; raise it with the max TTL, and by 10s under Sentinel
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no quorum: {{ $value }} of its nodes vote"
          description: "redlock check says what is wrong with each node, and what to do."

      - alert: RedlockNodeDown
        expr: min by (job, redlock_node) (redlock_node_votes) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.redlock_node }} does not vote"
          description: "Locking continues while a quorum of the nodes votes. redlock check says what to do."

      # increase() misses the first sample of a new series, so the unless clause counts that one.
      - alert: RedlockLeaseLost
        expr: >-
          sum by (job, redlock_name, redlock_reason) (
            (redlock_leases_lost_total{redlock_reason!~"max_hold|closed"} unless redlock_leases_lost_total offset 5m)
            or increase(redlock_leases_lost_total{redlock_reason!~"max_hold|closed"}[5m])
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} lost leases{{ with $labels.redlock_name }} of {{ . }}{{ end }} before their release ({{ $labels.redlock_reason }})"
          description: "Work that ignored its context may have overlapped with the next holder. expired: the process stalled; no_quorum: too few nodes answered; taken: the keys were deleted or lost; broken: redlock break was used."

      - alert: RedlockOtherServers
        expr: >-
          sum by (job, redlock_node) (
            (redlock_servers_other_total unless redlock_servers_other_total offset 10m)
            or increase(redlock_servers_other_total[10m])
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: "A client does not vote on {{ $labels.redlock_node }} but on other servers: a lock may have two holders"
          description: "Give every client the same list of nodes. The log of {{ $labels.job }} names the other servers."

      - alert: RedlockRenewalsFail
        expr: sum by (job, instance) (rate(redlock_renewal_duration_seconds_count{redlock_outcome!="renewed"}[2m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Renewals of {{ $labels.instance }} fail"
          description: "A lease survives a failed renewal, but is lost if renewals keep failing until it expires. Run redlock check."

      # Adjust the threshold of 30 s to your workload.
      - alert: RedlockWaitsLong
        expr: histogram_quantile(0.95, sum by (job, redlock_name, le) (rate(redlock_acquire_duration_seconds_bucket{redlock_outcome="acquired"}[5m]))) > 30
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "5 % of the callers of {{ $labels.job }} wait for a lock{{ with $labels.redlock_name }} of {{ . }}{{ end }} for more than {{ $value | humanizeDuration }}"
          description: "Work under the lock is slower, or there are more callers. redlock top shows the locks with the most waiters."
