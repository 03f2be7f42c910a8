# Prometheus alerting rules; docs/production/alerts.md is the runbook. The name of the scrape job must
# contain twgd. Adjust the durations to the outages that you tolerate.
groups:
  - name: twgd
    rules:
      - alert: TwgdDown
        expr: up{job=~".*twgd.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: twgd on {{ $labels.instance }} is unreachable
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgddown

      - alert: TwgdStreamStopped
        expr: max without (instance, pod) (twg_stream_state) >= 4
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Stream {{ $labels.stream }} is blocked or stopped
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdstreamstopped

      - alert: TwgdSourceAway
        expr: max without (instance, pod) (twg_stream_state) == 3
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Stream {{ $labels.stream }} cannot read from its source or one of its topics
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdsourceaway

      - alert: TwgdPartitionHeld
        expr: max without (instance, pod) (twg_source_held{partition!=""}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Partition {{ $labels.topic }}/{{ $labels.partition }} of stream {{ $labels.stream }} is not being read
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdpartitionheld

      - alert: TwgdSourceLag
        expr: max without (instance, pod, partition) (twg_source_lag_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Raw is {{ $value | humanizeDuration }} behind topic {{ $labels.topic }} of stream {{ $labels.stream }}
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdsourcelag

      # A counter with a reason label appears at its first increment, which increase() misses.
      - alert: TwgdRecordsLost
        expr: |
          sum without (instance, pod) (increase(twg_source_gap_records_total[1h])) > 0
            or sum without (instance, pod) (twg_source_gap_records_total) > 0 unless sum without (instance, pod) (twg_source_gap_records_total offset 1h)
        labels: {severity: critical}
        annotations:
          summary: The source deleted records of {{ $labels.topic }}/{{ $labels.partition }} before stream {{ $labels.stream }} read them
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdrecordslost

      # Senders retry the other statuses.
      - alert: TwgdRequestsRefused
        expr: |
          sum without (instance, pod) (
            increase(twg_source_refused_requests_total{status!~"408|429|503|Unavailable|DeadlineExceeded"}[1h]) > 0
              or twg_source_refused_requests_total{status!~"408|429|503|Unavailable|DeadlineExceeded"} unless twg_source_refused_requests_total offset 1h
          )
        labels: {severity: warning}
        annotations:
          summary: Stream {{ $labels.stream }} is refusing requests with status {{ $labels.status }}
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdrequestsrefused

      - alert: TwgdRawFails
        expr: sum without (instance, pod) (rate(twg_raw_failures_total[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Writes to the raw store of stream {{ $labels.stream }} are failing
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdrawfails

      - alert: TwgdSinkBlocked
        expr: max without (instance, pod) (twg_sink_state) == 3
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Sink {{ $labels.sink }} of stream {{ $labels.stream }} is blocked
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdsinkblocked

      - alert: TwgdSinkAway
        expr: max without (instance, pod) (twg_sink_state) == 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Sink {{ $labels.sink }} of stream {{ $labels.stream }} is unreachable
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdsinkaway

      - alert: TwgdSinkBehind
        # The records of a live sink only wait for roll.age, however long that is.
        expr: max without (instance, pod) (twg_sink_behind_seconds and twg_sink_state != 0) > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Sink {{ $labels.sink }} of stream {{ $labels.stream }} is {{ $value | humanizeDuration }} behind raw
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdsinkbehind

      - alert: TwgdTableIncomplete
        expr: count without (table) (time() - max without (instance, pod) (twg_sink_complete_through_seconds) > 3600)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Tables of sink {{ $labels.sink }} of stream {{ $labels.stream }} that are not complete through the last hour: {{ $value }}"
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdtableincomplete

      - alert: TwgdRawHeldBack
        expr: sum without (instance, pod) (twg_raw_held_back_bytes) > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: The raw store of stream {{ $labels.stream }} keeps {{ $value | humanize1024 }}B past retention for a lagging sink
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdrawheldback

      - alert: TwgdSourceRetainsWAL
        expr: max without (instance, pod) (twg_source_retained_bytes) > 5 * 2^30
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: PostgreSQL retains {{ $value | humanize1024 }}B of WAL for stream {{ $labels.stream }}
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdsourceretainswal

      - alert: TwgdForgetOverdue
        expr: time() - min without (instance, pod) (twg_forget_oldest_request_timestamp_seconds != 0) > 5 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A forget request for stream {{ $labels.stream }} has been open for more than five days
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdforgetoverdue

      - alert: TwgdRejects
        expr: |
          sum without (instance, pod) (increase(twg_quarantine_records_total[1h])) > 0
            or sum without (instance, pod) (twg_quarantine_records_total) > 0 unless sum without (instance, pod) (twg_quarantine_records_total offset 1h)
        labels: {severity: warning}
        annotations:
          summary: Sink {{ $labels.sink }} of stream {{ $labels.stream }} is rejecting records ({{ $labels.reason }})
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdrejects

      # Every node reports the totals of the whole stream.
      - alert: TwgdMisfits
        expr: sum without (topic, field, outcome) (max without (instance, pod) (twg_sink_misfit_values)) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Sink {{ $labels.sink }} of stream {{ $labels.stream }} has {{ $value | printf "%.0f" }} values that did not fit a column
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdmisfits

      - alert: TwgdAuditFailed
        expr: max without (instance, pod) (twg_audit_state) == 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The audit of {{ with $labels.sink }}sink {{ . }} of {{ end }}stream {{ $labels.stream }} has failed
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdauditfailed

      - alert: TwgdTableFinding
        expr: max without (instance, pod) (twg_sink_findings) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Sink {{ $labels.sink }} of stream {{ $labels.stream }} has a finding of the class {{ $labels.class }}
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdtablefinding

      - alert: TwgdDuplicatesPass
        expr: |
          sum without (instance, pod, reason) (increase(twg_dedup_unchecked_total[1h])) > 0
            or sum without (instance, pod, reason) (twg_dedup_unchecked_total) > 0 unless sum without (instance, pod, reason) (twg_dedup_unchecked_total offset 1h)
        labels: {severity: warning}
        annotations:
          summary: Stream {{ $labels.stream }} is skipping deduplication
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdduplicatespass

      - alert: TwgdNoQuorum
        expr: max without (instance, pod) (twg_cluster_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster has no leader
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdnoquorum

      - alert: TwgdNoTolerance
        expr: max without (instance, pod) (twg_cluster_failure_tolerance) == 0 and max without (instance, pod) (twg_cluster_voters) > 1
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: The cluster will lose quorum if one more node fails
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdnotolerance

      - alert: TwgdAlarm
        expr: twg_cluster_alarms > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: twgd on {{ $labels.instance }} reports a cluster alarm
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdalarm

      - alert: TwgdBackupFails
        expr: sum without (instance, pod) (increase(twg_backup_failures_total[30m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Cluster state backups are failing
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdbackupfails

      - alert: TwgdConfigDiffers
        expr: max without (instance, pod) (twg_config_different_nodes) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The nodes of the cluster run different streams
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdconfigdiffers

      - alert: TwgdChangePending
        expr: max without (instance, pod) (twg_pending_steps) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: Stream {{ $labels.stream }} has a change that is not applied
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdchangepending

      - alert: TwgdConfigNotApplied
        expr: max without (instance, pod) (twg_config_unapplied) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A node has not applied its configuration files
          runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdconfignotapplied
