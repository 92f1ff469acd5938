# Alert rules for redlock, for the metrics of promredlock and of otelredlock in Prometheus.
# With classes of names, the alerts for lost leases, blocked callers and long waits name the class of locks.
# docs/troubleshooting.md#alerts has the cause and the remedy for each alert.
# In prometheus.yml: rule_files: [redlock.rules.yml]
groups:
  - name: redlock
    rules:
      # The first clause finds an outage of any length that has refused more than 1 % of the acquires of two minutes, whether
      # their wait or their context ran out. Its zero stands in for counters that begin with the first refusal, which increase()
      # would miss. The second clause finds a longer outage, also if all callers still wait.
      - alert: RedlockNoQuorum
        expr: >-
          increase((
            sum by (job, instance) (
              redlock_acquire_duration_seconds_count{redlock_outcome="no_quorum"} or redlock_acquires_cancelled_total{redlock_reason="no_quorum"}
            )
            or 0 * count by (job, instance) (redlock_node_votes)
          )[2m:15s]) > 0.01 * sum by (job, instance) (increase(redlock_acquire_duration_seconds_count[2m]))
          or sum by (job, instance) (redlock_node_votes) <= count by (job, instance) (redlock_node_votes) / 2
        for: 30s # lets a default quarantine pass that refuses nobody; raise it to at most 90s with the max TTL, and by 10s under Sentinel
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is refused locks for want of a quorum"
          description: "redlock check says what is wrong with each node, and what to do. If the outage is over, the log has its cause."
          runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlocknoquorum

      - alert: RedlockNodeDown
        expr: min by (job, redlock_node) (redlock_node_votes) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.redlock_node }} does not vote"
          description: "Locking continues while a quorum of the nodes votes. redlock check says what to do."
          runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlocknodedown

      # One good scrape resets the two alerts above. resets() counts how often a node has stopped voting, which a rolling
      # update of a group of three may cause three times. The short range ends the alert.
      - alert: RedlockNodeFlaps
        expr: max by (job, redlock_node) (resets(redlock_node_votes[15m]) >= 4 and resets(redlock_node_votes[4m]) > 0)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.redlock_node }} has stopped voting {{ $value }} times in 15 minutes"
          description: "The server keeps restarting, failing over, stalling or evicting keys. The log of {{ $labels.job }} has the errors."
          runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlocknodeflaps

      # increase() misses the first sample of a new series, so the first unless clause counts that one. A series is also
      # absent after a missed scrape, so the second clause drops a value that is known from before. A process that
      # did report without the series has restarted, and its value is new. redlock_leases stands in for up where metrics are pushed.
      - alert: RedlockLeaseLost
        expr: >-
          sum by (job, redlock_name, redlock_reason) (
            (
              redlock_leases_lost_total{redlock_reason!~"max_hold|closed"} unless redlock_leases_lost_total offset 5m
              unless (
                redlock_leases_lost_total == last_over_time(redlock_leases_lost_total[1d] offset 5m)
                unless on (job, instance) (up offset 5m == 1 or redlock_leases offset 5m)
              )
            )
            or increase(redlock_leases_lost_total{redlock_reason!~"max_hold|closed"}[5m])
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} lost leases{{ with $labels.redlock_name }} of {{ . }}{{ end }} before their release ({{ $labels.redlock_reason }})"
          description: "Work that ignored its context may have overlapped with the next holder. expired: the process stalled; no_quorum: too few nodes answered; taken: the keys were deleted or lost; broken: redlock break was used."
          runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlockleaselost

      # The unless clauses are those of RedlockLeaseLost.
      - alert: RedlockOtherServers
        expr: >-
          sum by (job, redlock_node) (
            (
              redlock_servers_other_total unless redlock_servers_other_total offset 10m
              unless (
                redlock_servers_other_total == last_over_time(redlock_servers_other_total[1d] offset 10m)
                unless on (job, instance) (up offset 10m == 1 or redlock_leases offset 10m)
              )
            )
            or increase(redlock_servers_other_total[10m])
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: "A client does not vote on {{ $labels.redlock_node }} but on other servers: a lock may have two holders"
          description: "Give every client the same list of nodes. The log of {{ $labels.job }} names the other servers."
          runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlockotherservers

      - alert: RedlockRenewalsFail
        expr: sum by (job, instance) (rate(redlock_renewal_duration_seconds_count{redlock_outcome!="renewed"}[2m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Renewals of {{ $labels.instance }} fail"
          description: "A lease survives a failed renewal, but is lost if renewals keep failing until it expires. Run redlock check."
          runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlockrenewalsfail

      # Adjust the threshold of 30 s to your workload.
      - alert: RedlockWaitsLong
        expr: histogram_quantile(0.95, sum by (job, redlock_name, le) (rate(redlock_acquire_duration_seconds_bucket{redlock_outcome="acquired"}[5m]))) > 30
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "5 % of the callers of {{ $labels.job }} wait for a lock{{ with $labels.redlock_name }} of {{ . }}{{ end }} for more than {{ $value | humanizeDuration }}"
          description: "Work under the lock is slower, or there are more callers. redlock top shows the locks with the most waiters."
          runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlockwaitslong

      # Raise the threshold of 300 s above your longest healthy hold. last_over_time() bridges missed scrapes.
      - alert: RedlockCallersBlocked
        expr: max by (job, redlock_name) (last_over_time(redlock_blocked_seconds[1m]) or redlock_blocked_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: "Callers of {{ $labels.job }} have not acquired a held lock{{ with $labels.redlock_name }} of {{ . }}{{ end }} for {{ $value | humanizeDuration }}"
          description: "Its holder hangs, or these callers starve. redlock ls shows the holders, and for how long they have held their locks."
          runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlockcallersblocked

      # This covers the waits that redlock_blocked_seconds leaves out, such as crash pauses, in a process that acquires nothing.
      # Standbys do not grow in number.
      - alert: RedlockWaitersPileUp
        expr: >-
          sum by (job, instance) (delta(redlock_waiting[3m])) > 0
          unless on (job, instance) rate(redlock_acquire_duration_seconds_count{redlock_outcome="acquired"}[3m]) > 0
          unless on (job, instance) avg by (job, instance) (redlock_node_votes) <= 0.5
          unless on (job, instance) redlock_blocked_seconds
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Ever more callers of {{ $labels.instance }} wait, and none acquires a lock"
          description: "A quorum of the nodes votes, so look for a holder that hangs, or a crash pause. redlock top shows the locks with the most waiters."
          runbook_url: https://github.com/redlock-go/redlock/blob/main/docs/troubleshooting.md#redlockwaiterspileup
