# Alert rules for redlock, for the metrics of promredlock and of otelredlock in Prometheus.
# With classes of names, the alerts for lost leases and long waits name the class of locks.
# In prometheus.yml: rule_files: [redlock.rules.yml]
groups:
  - name: redlock
    rules:
      - alert: RedlockNoQuorum
        expr: sum by (job, instance) (redlock_node_votes) <= count by (job, instance) (redlock_node_votes) / 2
        for: 30s # the quarantine after a restart of all nodes ends by itself in 12 s, and in 24 s after failovers
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} can lock nothing: {{ $value }} of its nodes vote"
          description: "redlock check says what is wrong with each node, and what to do."

      - alert: RedlockNodeDown
        expr: min by (job, redlock_node) (redlock_node_votes) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.redlock_node }} does not vote"
          description: "Locks go on while a majority of the nodes votes. redlock check says what to do."

      # A series that begins above 0 has no increase, so it counts by itself.
      - alert: RedlockLeaseLost
        expr: >-
          sum by (job, redlock_name, redlock_reason) (
            (redlock_leases_lost_total{redlock_reason!~"max_hold|closed"} unless redlock_leases_lost_total offset 5m)
            or increase(redlock_leases_lost_total{redlock_reason!~"max_hold|closed"}[5m])
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} lost leases{{ with $labels.redlock_name }} of {{ . }}{{ end }} before their release ({{ $labels.redlock_reason }})"
          description: "Work that did not stop with its context may have met somebody else's. expired: the process stood still; no_quorum: no majority answered; taken, broken: somebody deleted keys."

      - alert: RedlockOtherServers
        expr: >-
          sum by (job, redlock_node) (
            (redlock_servers_other_total unless redlock_servers_other_total offset 10m)
            or increase(redlock_servers_other_total[10m])
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: "A client does not vote on {{ $labels.redlock_node }}, but elsewhere: two may hold one name"
          description: "Give every client the same list of nodes. The log of {{ $labels.job }} names the other servers."

      - alert: RedlockRenewalsFail
        expr: sum by (job, instance) (rate(redlock_renewal_duration_seconds_count{redlock_outcome!="renewed"}[2m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Renewals of {{ $labels.instance }} fail"
          description: "A lease stands until its validity ends, whatever one renewal says. If they go on failing it is lost."

      # How long is too long is yours to say: 30 s here.
      - alert: RedlockWaitsLong
        expr: histogram_quantile(0.95, sum by (job, redlock_name, le) (rate(redlock_acquire_duration_seconds_bucket{redlock_outcome="acquired"}[5m]))) > 30
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in twenty callers of {{ $labels.job }} waits for a lock{{ with $labels.redlock_name }} of {{ . }}{{ end }} for more than {{ $value | humanizeDuration }}"
          description: "Work under the lock got slower, or more callers came. With classes of names, the dashboard shows which class of locks is waited for most."
