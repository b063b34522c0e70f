# promtool test rules deploy/prometheus/tests/controller.yaml
rule_files: [../alerts.yaml]
evaluation_interval: 30s
tests:
  - name: no alert fires in normal operation
    interval: 30s
    input_series:
      - {series: 'roompin_controller_leader{job="c", instance="a"}', values: 1x200}
      - {series: 'roompin_controller_leader{job="c", instance="b"}', values: 0x200}
      - {series: 'roompin_controller_reconciles_total{job="c", instance="a", kind="Jitsi", result="ok"}', values: 0+20x200}
      - {series: 'roompin_controller_reconciles_total{job="c", instance="a", kind="Jitsi", result="error"}', values: 0+1x200}
      - {series: 'roompin_controller_shards{job="c", instance="a", phase="Ready"}', values: 3x200}
      - {series: 'roompin_controller_shards{job="c", instance="a", phase="Degraded"}', values: 0x200}
      - {series: 'roompin_controller_next_drain_deadline_timestamp_seconds{job="c", instance="a"}', values: 0x200}
      - {series: 'roompin_controller_warnings_total{job="c", instance="a", reason="DrainDeadlineExceeded"}', values: 2x200}
      - {series: 'roompin_controller_warnings_total{job="c", instance="a", reason="RecordingLost"}', values: 1x200}
      - {series: 'roompin_controller_warnings_total{job="c", instance="a", reason="RecordingWaits"}', values: 1x200}
      # Two recorders are idle, and one is busy.
      - {series: 'roompin_controller_group_desired{job="c", instance="a", namespace="jitsi", shard="s", kind="jibri"}', values: 3x200}
      - {series: 'roompin_controller_group_idle{job="c", instance="a", namespace="jitsi", shard="s", kind="jibri"}', values: 2x200}
      - {series: 'roompin_controller_group_busy{job="c", instance="a", namespace="jitsi", shard="s", kind="jibri"}', values: 1x200}
      - {series: 'roompin_controller_group_max{job="c", instance="a", namespace="jitsi", shard="s", kind="jibri"}', values: 9x200}
      # A shard that is configured with no recorders.
      - {series: 'roompin_controller_group_desired{job="c", instance="a", namespace="jitsi", shard="t", kind="jibri"}', values: 0x200}
      - {series: 'roompin_controller_group_idle{job="c", instance="a", namespace="jitsi", shard="t", kind="jibri"}', values: 0x200}
      - {series: 'roompin_controller_group_busy{job="c", instance="a", namespace="jitsi", shard="t", kind="jibri"}', values: 0x200}
      - {series: 'roompin_controller_group_max{job="c", instance="a", namespace="jitsi", shard="t", kind="jibri"}', values: 0x200}
      - {series: 'roompin_controller_group_instances{job="c", instance="a", namespace="jitsi", shard="s", kind="jvb"}', values: 4x200}
      - {series: 'roompin_controller_group_max{job="c", instance="a", namespace="jitsi", shard="s", kind="jvb"}', values: 4x200}
      - {series: 'roompin_controller_group_stress{job="c", instance="a", namespace="jitsi", shard="s", kind="jvb"}', values: 0.4x200}
    promql_expr_test:
      - {eval_time: 10m, expr: count by (alertname) (ALERTS), exp_samples: []}
      - {eval_time: 90m, expr: count by (alertname) (ALERTS), exp_samples: []}

  - name: the standby replica takes over, and later loses the lease too
    interval: 30s
    input_series:
      - {series: 'roompin_controller_leader{job="c", instance="a"}', values: 1x9 stale}
      - {series: 'roompin_controller_leader{job="c", instance="b"}', values: 0x10 1x30 0x40}
    promql_expr_test:
      - {eval_time: 8m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 15m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 24m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinControllerWithoutLeader"}', value: 1}]

  - name: both replicas become unreachable
    interval: 30s
    input_series:
      - {series: 'roompin_controller_leader{job="c", instance="a"}', values: 1x20 stale}
      - {series: 'roompin_controller_leader{job="c", instance="b"}', values: 0x20 stale}
      # Another controller keeps running.
      - {series: 'roompin_controller_leader{job="d", instance="a"}', values: 1x200}
    alert_rule_test:
      - {eval_time: 10m, alertname: RoompinControllerWithoutLeader, exp_alerts: []}
      - eval_time: 13m
        alertname: RoompinControllerWithoutLeader
        exp_alerts:
          - exp_labels: {job: c, severity: warning}
            exp_annotations:
              summary: Controller c has 0 leaders instead of one.
              description: Without a leader, nothing is scaled, drained or repaired. Running calls are not affected.
              runbook: docs/alerts.md#roompincontrollerwithoutleader
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompincontrollerwithoutleader
    promql_expr_test:
      - {eval_time: 80m, expr: count by (alertname) (ALERTS), exp_samples: []}

  - name: the controller stays down, and remains a target
    interval: 1m
    input_series:
      - {series: 'roompin_controller_leader{job="c", instance="a"}', values: 1x10 stale}
      - {series: 'up{job="c", instance="a"}', values: 1x10 0x130}
    promql_expr_test:
      - eval_time: 2h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinControllerWithoutLeader"}', value: 1}]

  - name: no meeting can start, and the reason changes during the outage
    interval: 1m
    input_series:
      - {series: 'roompin_controller_jitsi_critical{job="c", namespace="n", jitsi="meet", reason="NoProxy"}', values: 1 1 stale}
      - {series: 'roompin_controller_jitsi_critical{job="c", namespace="n", jitsi="meet", reason="NoMeeting"}', values: _ _ 1x9 stale}
    promql_expr_test:
      - {eval_time: 1m, expr: 'count(ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 2m
        expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinJitsiUnavailable", severity="critical"}', value: 1}]
      - {eval_time: 13m, expr: count(ALERTS), exp_samples: []}

  - name: two replicas lead
    interval: 30s
    input_series:
      - {series: 'roompin_controller_leader{job="c", instance="a"}', values: 1x40}
      - {series: 'roompin_controller_leader{job="c", instance="b"}', values: 0x5 1x40}
    alert_rule_test:
      - eval_time: 10m
        alertname: RoompinControllerWithoutLeader
        exp_alerts:
          - exp_labels: {job: c, severity: warning}
            exp_annotations:
              summary: Controller c has 2 leaders instead of one.
              description: Without a leader, nothing is scaled, drained or repaired. Running calls are not affected.
              runbook: docs/alerts.md#roompincontrollerwithoutleader
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompincontrollerwithoutleader

  - name: the API server rejects the controller's writes
    interval: 30s
    input_series:
      - {series: 'roompin_controller_reconciles_total{job="c", instance="a", kind="Jitsi", result="ok"}', values: 0+20x200}
      - {series: 'roompin_controller_reconciles_total{job="c", instance="a", kind="Jitsi", result="error"}', values: 0x200}
      - {series: 'roompin_controller_reconciles_total{job="c", instance="a", kind="JitsiShard", result="ok"}', values: 0+20x9 180x200}
      - {series: 'roompin_controller_reconciles_total{job="c", instance="a", kind="JitsiShard", result="error"}', values: 0x9 0+5x200}
    promql_expr_test:
      - {eval_time: 10m, expr: 'count by (alertname, kind) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 20m
        expr: count by (alertname, kind) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinControllerErrors", kind="JitsiShard"}', value: 1}]

  - name: a ready shard becomes degraded
    interval: 30s
    input_series:
      - {series: 'roompin_controller_shards{job="c", instance="a", phase="Ready"}', values: 3x5 2x40}
      - {series: 'roompin_controller_shards{job="c", instance="a", phase="Degraded"}', values: 0x5 1x40}
    promql_expr_test:
      - {eval_time: 5m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 9m
        expr: count by (alertname, phase) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinShardDegraded", phase="Degraded"}', value: 1}]

  - name: a drain continues past its deadline
    interval: 30s
    input_series:
      - {series: 'roompin_controller_next_drain_deadline_timestamp_seconds{job="c", instance="a"}', values: 0x4 600x40 0x40}
    alert_rule_test:
      - {eval_time: 13m, alertname: RoompinDrainOverdue, exp_alerts: []}
      - eval_time: 15m
        alertname: RoompinDrainOverdue
        exp_alerts:
          - exp_labels: {job: c, instance: a, severity: warning}
            exp_annotations:
              summary: The drain deadline of a shard of c passed 5m 0s ago.
              description: The shard should have been deleted at its deadline, but it still exists.
              runbook: docs/alerts.md#roompindrainoverdue
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompindrainoverdue
      - {eval_time: 30m, alertname: RoompinDrainOverdue, exp_alerts: []}

  - name: a drain deadline disconnects participants, one recording is lost, and another is not uploaded
    interval: 30s
    input_series:
      - {series: 'roompin_controller_warnings_total{job="c", instance="a", reason="DrainDeadlineExceeded"}', values: 0x9 1x90}
      - {series: 'roompin_controller_warnings_total{job="c", instance="a", reason="RecordingLost"}', values: 0x19 1x90}
      - {series: 'roompin_controller_shard_waiting_recordings{job="c", instance="a", shard="s"}', values: 0x23 1x90}
      - {series: 'roompin_controller_warnings_total{job="c", instance="a", reason="NoAnswer"}', values: 0x4 9x90}
    promql_expr_test:
      - {eval_time: 4m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 6m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinCallsCut"}', value: 1}]
      - eval_time: 11m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RoompinCallsCut"}', value: 1}
          - {labels: '{alertname="RoompinRecordingLost"}', value: 1}
      # A recorder's node may be away only briefly.
      - {eval_time: 16m, expr: 'ALERTS{alertname="RoompinRecordingWaits", alertstate="firing"}', exp_samples: []}
      - eval_time: 18m
        expr: count(ALERTS{alertname="RoompinRecordingWaits", alertstate="firing"})
        exp_samples: [{labels: '{}', value: 1}]
      - eval_time: 45m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinRecordingWaits"}', value: 1}]

  - name: a spare is replaced within a minute, and later classes wait for recorders while the bucket is down
    interval: 1m
    input_series:
      - {series: 'roompin_controller_shard_without_spare_seconds_total{job="c", instance="a", shard="s"}', values: 0x5 60x10 110 160 190x5}
      - {series: 'roompin_controller_shard_bucket_unusable{job="c", instance="a", namespace="jitsi", shard="s"}', values: 0x5 1x20}
    promql_expr_test:
      - {eval_time: 8m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 20m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RoompinBucketUnusable"}', value: 1}
          - {labels: '{alertname="RoompinNoSpareRecorder"}', value: 1}

  - name: one shard has too few idle recorders, and another is at its maximum with all of them busy
    interval: 30s
    input_series:
      - {series: 'roompin_controller_group_desired{job="c", instance="a", namespace="jitsi", shard="s", kind="jibri"}', values: 3x90}
      - {series: 'roompin_controller_group_idle{job="c", instance="a", namespace="jitsi", shard="s", kind="jibri"}', values: 2x5 1x80}
      - {series: 'roompin_controller_group_busy{job="c", instance="a", namespace="jitsi", shard="s", kind="jibri"}', values: 1x90}
      - {series: 'roompin_controller_group_max{job="c", instance="a", namespace="jitsi", shard="s", kind="jibri"}', values: 9x90}
      - {series: 'roompin_controller_group_desired{job="c", instance="a", namespace="jitsi", shard="t", kind="sip-jibri"}', values: 3x90}
      - {series: 'roompin_controller_group_idle{job="c", instance="a", namespace="jitsi", shard="t", kind="sip-jibri"}', values: 1x25 0x60}
      - {series: 'roompin_controller_group_busy{job="c", instance="a", namespace="jitsi", shard="t", kind="sip-jibri"}', values: 2x25 3x60}
      - {series: 'roompin_controller_group_max{job="c", instance="a", namespace="jitsi", shard="t", kind="sip-jibri"}', values: 3x90}
    alert_rule_test:
      - {eval_time: 10m, alertname: RoompinRecorderSparesShort, exp_alerts: []}
      - eval_time: 15m
        alertname: RoompinRecorderSparesShort
        exp_alerts:
          - exp_labels: {job: c, instance: a, namespace: jitsi, shard: s, kind: jibri, severity: warning}
            exp_annotations:
              summary: "s has too few idle recorders (jibri): 1."
              description: Requests to start a recording may be refused.
              runbook: docs/alerts.md#roompinrecordersparesshort
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinrecordersparesshort
    promql_expr_test:
      - eval_time: 30m
        expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RoompinRecorderSparesShort", shard="s"}', value: 1}
          - {labels: '{alertname="RoompinRecorderSparesShort", shard="t"}', value: 1}

  - name: the bridges are at their maximum number and under high load
    interval: 30s
    input_series:
      - {series: 'roompin_controller_group_instances{job="c", instance="a", namespace="jitsi", shard="s", kind="jvb"}', values: 4x90}
      - {series: 'roompin_controller_group_max{job="c", instance="a", namespace="jitsi", shard="s", kind="jvb"}', values: 4x90}
      - {series: 'roompin_controller_group_stress{job="c", instance="a", namespace="jitsi", shard="s", kind="jvb"}', values: 0.4x9 0.8x60}
    promql_expr_test:
      - {eval_time: 10m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 20m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinBridgesAtMost"}', value: 1}]

  - name: a bridge is overloaded for a short time, is then full, and finally stays overloaded
    interval: 1m
    input_series:
      - {series: 'roompin_controller_shard_highest_stress{job="c", instance="a", shard="s"}', values: 1.3x5 0.8x20 1.3x20}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 40m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinBridgeOverloaded"}', value: 1}]

  - name: autoscaled shards exceed their target load slightly, and then by half
    interval: 1m
    input_series:
      - {series: 'roompin_controller_jitsi_stress{job="c", instance="a", namespace="jitsi", jitsi="meet"}', values: 1.1x20 1.5x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 40m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinShardsOverloaded"}', value: 1}]

  - name: a recording fails, a spec is invalid, and a watch is refused
    interval: 1m
    input_series:
      - {series: 'roompin_controller_recordings_total{job="c", instance="a", outcome="stored"}', values: 0+1x20}
      - {series: 'roompin_controller_recordings_total{job="c", instance="a", outcome="failed"}', values: 0x5 1x15}
      - {series: 'roompin_controller_stalled{job="c", instance="a", kind="Jitsi", name="a", reason="Invalid"}', values: 1x20}
      # This spec is corrected within minutes.
      - {series: 'roompin_controller_stalled{job="c", instance="a", kind="Jitsi", name="b", reason="Invalid"}', values: 1x2 stale}
      - {series: 'roompin_controller_errors_total{job="c", instance="a", kind="Jitsi", reason="watch"}', values: 0+30x20}
    promql_expr_test:
      - {eval_time: 4m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 11m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RoompinRecordingFailed"}', value: 1}
          - {labels: '{alertname="RoompinSpecNotInEffect"}', value: 1}
          - {labels: '{alertname="RoompinControllerWatchFailing"}', value: 1}

  - name: alerts tell apart two Jitsis of the same name by their namespaces
    interval: 30s
    input_series:
      - {series: 'roompin_controller_jitsi_critical{job="c", namespace="physics", jitsi="meet", reason="NoMeeting"}', values: 1x20}
      - {series: 'roompin_controller_shard_waiting_recordings{job="c", namespace="physics", shard="meet-0"}', values: 0x20}
      - {series: 'roompin_controller_shard_waiting_recordings{job="c", namespace="law", shard="meet-0"}', values: 1x20}
    alert_rule_test:
      - eval_time: 3m
        alertname: RoompinJitsiUnavailable
        exp_alerts:
          - exp_labels: {job: c, severity: critical, namespace: physics, jitsi: meet}
            exp_annotations:
              summary: People cannot meet on the Jitsi physics/meet.
              description: Run 'kubectl -n physics describe jitsi meet', and read the conditions that are false.
              runbook: docs/alerts.md#roompinjitsiunavailable
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinjitsiunavailable
    promql_expr_test:
      - eval_time: 6m
        expr: count by (namespace) (ALERTS{alertname="RoompinRecordingWaits", alertstate="firing"})
        exp_samples: [{labels: '{namespace="law"}', value: 1}]
