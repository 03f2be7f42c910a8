# promtool test rules deploy/monitoring/twgd.rules_test.yaml
rule_files: [twgd.rules.yaml]
evaluation_interval: 1m
tests:
  - name: A counter that begins with its first event, and one that grows
    interval: 1m
    input_series:
      - {series: 'twg_source_gap_records_total{stream="s", topic="t", partition="0", reason="retention", instance="a"}', values: "_x10 7x200"}
      - {series: 'twg_quarantine_records_total{stream="s", sink="db", reason="sink", instance="a"}', values: "3x100 4x200"}
    alert_rule_test:
      - {eval_time: 9m, alertname: TwgdRecordsLost, exp_alerts: []}
      - eval_time: 12m
        alertname: TwgdRecordsLost
        exp_alerts:
          - exp_labels: {severity: critical, stream: s, topic: t, partition: "0", reason: retention}
            exp_annotations:
              summary: The source deleted records of t/0 before stream s read them
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdrecordslost
      - {eval_time: 80m, alertname: TwgdRecordsLost, exp_alerts: []}
      - {eval_time: 90m, alertname: TwgdRejects, exp_alerts: []}
      - eval_time: 103m
        alertname: TwgdRejects
        exp_alerts:
          - exp_labels: {severity: warning, stream: s, sink: db, reason: sink}
            exp_annotations:
              summary: Sink db of stream s is rejecting records (sink)
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdrejects

  - name: One alert for a sink that several nodes write
    interval: 1m
    input_series:
      - {series: 'twg_sink_state{stream="s", sink="db", instance="a"}', values: "0x5 3x20"}
      - {series: 'twg_sink_state{stream="s", sink="db", instance="b"}', values: "0x5 2x20"}
      - {series: 'up{job="default/twgd", instance="b"}', values: "1x5 0x20"}
    alert_rule_test:
      - {eval_time: 5m, alertname: TwgdSinkBlocked, exp_alerts: []}
      - eval_time: 8m
        alertname: TwgdSinkBlocked
        exp_alerts:
          - exp_labels: {severity: critical, stream: s, sink: db}
            exp_annotations:
              summary: Sink db of stream s is blocked
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdsinkblocked
      - eval_time: 9m
        alertname: TwgdDown
        exp_alerts:
          - exp_labels: {severity: critical, job: default/twgd, instance: b}
            exp_annotations:
              summary: twgd on b is unreachable
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgddown

  - name: A live sink with a long roll.age is not behind, and one that reads its backlog is
    interval: 1m
    input_series:
      - {series: 'twg_sink_behind_seconds{stream="s", sink="hourly", instance="a"}', values: "0+60x60"}
      - {series: 'twg_sink_state{stream="s", sink="hourly", instance="a"}', values: "0x60"}
      - {series: 'twg_sink_behind_seconds{stream="s", sink="slow", instance="a"}', values: "0+60x60"}
      - {series: 'twg_sink_state{stream="s", sink="slow", instance="a"}', values: "1x60"}
    alert_rule_test:
      - {eval_time: 30m, alertname: TwgdSinkBehind, exp_alerts: []}
      - eval_time: 50m
        alertname: TwgdSinkBehind
        exp_alerts:
          - exp_labels: {severity: warning, stream: s, sink: slow}
            exp_annotations:
              summary: Sink slow of stream s is 50m 0s behind raw
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdsinkbehind

  - name: One alert for the late tables of a sink, whichever nodes keep them
    interval: 1m
    input_series:
      - {series: 'twg_sink_complete_through_seconds{stream="s", sink="lake", table="busy", instance="a"}', values: "0+60x200"}
      - {series: 'twg_sink_complete_through_seconds{stream="s", sink="lake", table="held", instance="b"}', values: "0+60x10 600x190"}
    alert_rule_test:
      - {eval_time: 125m, alertname: TwgdTableIncomplete, exp_alerts: []}
      - eval_time: 135m
        alertname: TwgdTableIncomplete
        exp_alerts:
          - exp_labels: {severity: warning, stream: s, sink: lake}
            exp_annotations:
              summary: "Tables of sink lake of stream s that are not complete through the last hour: 1"
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdtableincomplete

  - name: A single node tolerates no loss, and is no cluster
    interval: 1m
    input_series:
      - {series: 'twg_cluster_failure_tolerance{instance="a"}', values: "0x60"}
      - {series: 'twg_cluster_voters{instance="a"}', values: "1x30 3x30"}
    alert_rule_test:
      - {eval_time: 30m, alertname: TwgdNoTolerance, exp_alerts: []}
      - eval_time: 55m
        alertname: TwgdNoTolerance
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: The cluster will lose quorum if one more node fails
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdnotolerance

  - name: A request to forget records may take five days
    interval: 5m
    input_series:
      - {series: 'twg_forget_oldest_request_timestamp_seconds{instance="a", stream="s"}', values: "-430200x12"} # five days before 30m
      - {series: 'twg_forget_oldest_request_timestamp_seconds{instance="a", stream="none"}', values: "0x12"}
    alert_rule_test:
      - {eval_time: 40m, alertname: TwgdForgetOverdue, exp_alerts: []}
      - eval_time: 50m
        alertname: TwgdForgetOverdue
        exp_alerts:
          - exp_labels: {severity: warning, stream: s}
            exp_annotations:
              summary: A forget request for stream s has been open for more than five days
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdforgetoverdue

  - name: Misfits raise one alert per sink, without field names, until a rebuild
    interval: 1m
    input_series:
      - {series: 'twg_sink_misfit_values{stream="s", sink="db", topic="t", field="discount", outcome="extra", instance="a"}', values: "_x5 2600x90 stale"}
      - {series: 'twg_sink_misfit_values{stream="s", sink="db", topic="t", field="discount", outcome="extra", instance="b"}', values: "_x5 2500x90 stale"}
      - {series: 'twg_sink_misfit_values{stream="s", sink="db", topic="t", field="<!channel>", outcome="dropped", instance="b"}', values: "_x5 6x90 stale"}
    alert_rule_test:
      - {eval_time: 4m, alertname: TwgdMisfits, exp_alerts: []}
      - eval_time: 90m
        alertname: TwgdMisfits
        exp_alerts:
          - exp_labels: {severity: warning, stream: s, sink: db}
            exp_annotations:
              summary: Sink db of stream s has 2606 values that did not fit a column
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdmisfits
      - {eval_time: 98m, alertname: TwgdMisfits, exp_alerts: []}

  - name: A failed audit raises one alert for all nodes until it passes, and an unverified sink raises none
    interval: 1m
    input_series:
      - {series: 'twg_audit_state{stream="s", sink="db", instance="a"}', values: "0x9 2x20 0x10"}
      - {series: 'twg_audit_state{stream="s", sink="db", instance="b"}', values: "0x9 2x20 0x10"}
      - {series: 'twg_audit_state{stream="s", sink="copy", instance="a"}', values: "1x41"}
      - {series: 'twg_audit_state{stream="s", instance="a"}', values: "0x29 2x11"}
    alert_rule_test:
      - {eval_time: 12m, alertname: TwgdAuditFailed, exp_alerts: []}
      - eval_time: 20m
        alertname: TwgdAuditFailed
        exp_alerts:
          - exp_labels: {severity: warning, stream: s, sink: db}
            exp_annotations:
              summary: The audit of sink db of stream s has failed
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdauditfailed
      - eval_time: 40m
        alertname: TwgdAuditFailed
        exp_alerts:
          - exp_labels: {severity: warning, stream: s}
            exp_annotations:
              summary: The audit of stream s has failed
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdauditfailed

  - name: A finding alerts while any node knows it, and only with its class
    interval: 1m
    input_series:
      - {series: 'twg_sink_findings{stream="s", sink="db", class="damage", instance="a"}', values: "0x9 1x19 0x10"}
      - {series: 'twg_sink_findings{stream="s", sink="db", class="damage", instance="b"}', values: "0x40"}
      - {series: 'twg_sink_findings{stream="s", sink="db", class="doubt", instance="a"}', values: "0x40"}
    alert_rule_test:
      - {eval_time: 12m, alertname: TwgdTableFinding, exp_alerts: []}
      - eval_time: 20m
        alertname: TwgdTableFinding
        exp_alerts:
          - exp_labels: {severity: warning, stream: s, sink: db, class: damage}
            exp_annotations:
              summary: Sink db of stream s has a finding of the class damage
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdtablefinding
      - {eval_time: 35m, alertname: TwgdTableFinding, exp_alerts: []}

  - name: Refusals that senders do not retry, from the first one on each node
    interval: 1m
    input_series:
      - {series: 'twg_source_refused_requests_total{stream="s", status="415", instance="a"}', values: "_x10 1x200 2x200"}
      - {series: 'twg_source_refused_requests_total{stream="s", status="415", instance="b"}', values: "_x100 1x310"}
      - {series: 'twg_source_refused_requests_total{stream="s", status="429", instance="a"}', values: "1+1x410"}
    alert_rule_test:
      - {eval_time: 9m, alertname: TwgdRequestsRefused, exp_alerts: []}
      - eval_time: 12m
        alertname: TwgdRequestsRefused
        exp_alerts: &refused
          - exp_labels: {severity: warning, stream: s, status: "415"}
            exp_annotations:
              summary: Stream s is refusing requests with status 415
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdrequestsrefused
      - {eval_time: 80m, alertname: TwgdRequestsRefused, exp_alerts: []}
      - {eval_time: 102m, alertname: TwgdRequestsRefused, exp_alerts: *refused}
      - {eval_time: 200m, alertname: TwgdRequestsRefused, exp_alerts: []}
      - {eval_time: 213m, alertname: TwgdRequestsRefused, exp_alerts: *refused}

  - name: One alert for a replication slot that all nodes measure
    interval: 1m
    input_series:
      - {series: 'twg_source_retained_bytes{stream="s", instance="a"}', values: "4294967296x20 6442450944x20"}
      - {series: 'twg_source_retained_bytes{stream="s", instance="b"}', values: "4294967296x20 6442450944x20"}
    alert_rule_test:
      - {eval_time: 25m, alertname: TwgdSourceRetainsWAL, exp_alerts: []}
      - eval_time: 35m
        alertname: TwgdSourceRetainsWAL
        exp_alerts:
          - exp_labels: {severity: critical, stream: s}
            exp_annotations:
              summary: PostgreSQL retains 6GiB of WAL for stream s
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdsourceretainswal

  - name: Nodes may differ while a change is delivered
    interval: 1m
    input_series:
      - {series: 'twg_config_different_nodes{instance="a"}', values: "2x3 0x5 2x20"}
      - {series: 'twg_config_different_nodes{instance="b"}', values: "1x3 0x5 1x20"}
    alert_rule_test:
      - {eval_time: 3m, alertname: TwgdConfigDiffers, exp_alerts: []}
      - eval_time: 16m
        alertname: TwgdConfigDiffers
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: The nodes of the cluster run different streams
              runbook_url: https://github.com/stream-arrow/twgd/blob/main/docs/production/alerts.md#twgdconfigdiffers
