# promtool test rules deploy/prometheus/tests/proxy.yaml
#
# Most tests list all alerts that fire at a given time, so they also check that no other alert fires.
rule_files: [../alerts.yaml]
evaluation_interval: 30s
tests:
  - name: no alert fires in normal operation
    interval: 30s
    input_series:
      - {series: 'roompin_ready{job="p", instance="a"}', values: 1x200}
      - {series: 'roompin_ready{job="p", instance="b"}', values: 1x200}
      - {series: 'roompin_members{job="p", instance="a", state="ready"}', values: 2x200}
      - {series: 'roompin_members{job="p", instance="b", state="ready"}', values: 2x200}
      - {series: 'roompin_shard_state{job="p", instance="a", shard="s1", state="ready"}', values: 1x200}
      - {series: 'roompin_shard_state{job="p", instance="a", shard="s1", state="down"}', values: 0x200}
      - {series: 'roompin_shard_present{job="p", instance="a", shard="s1"}', values: 1x200}
      - {series: 'roompin_table_entries{job="p", instance="a"}', values: 790x200}
      - {series: 'roompin_table_limit{job="p", instance="a"}', values: 1000x200}
      - {series: 'roompin_table_refusals_total{job="p", instance="a"}', values: 7x200}
      - {series: 'roompin_conflicts_total{job="p", instance="a"}', values: 7x200}
      - {series: 'roompin_conflicts_settled_total{job="p", instance="a"}', values: 7x200}
      - {series: 'roompin_claim_seconds_count{job="p", instance="a", outcome="fallback"}', values: 7x200}
      - {series: 'roompin_claim_seconds_count{job="p", instance="a", outcome="owner"}', values: 0+9x200}
      - {series: 'roompin_mesh_lag_seconds{job="p", instance="a", member="b:7946"}', values: 0.002x200}
      # The static list is read only at startup.
      - {series: 'roompin_discovery_answered_timestamp_seconds{job="p", instance="a", source="static"}', values: 0x200}
      - {series: 'roompin_discovery_answered_timestamp_seconds{job="p", instance="a", source="kubernetes"}', values: 0+30x200}
      - {series: 'roompin_pins_moved_away_total{job="p", instance="a", from="s1"}', values: 0+1x200}
      - {series: 'roompin_snapshot_writes_total{job="p", instance="a", result="error"}', values: 0x200}
      - {series: 'roompin_snapshot_writes_total{job="p", instance="a", result="ok"}', values: 0+1x200}
      - {series: 'roompin_config_last_reload_successful{job="p", instance="a"}', values: 1x200}
    promql_expr_test:
      - {eval_time: 10m, expr: count by (alertname) (ALERTS), exp_samples: []}
      - {eval_time: 90m, expr: count by (alertname) (ALERTS), exp_samples: []}

  - name: conflicts are resolved immediately after a partition
    interval: 30s
    input_series:
      - {series: 'roompin_conflicts_total{job="p", instance="a"}', values: 0x9 3x90}
      - {series: 'roompin_conflicts_settled_total{job="p", instance="a"}', values: 0x9 3x90}
    alert_rule_test:
      - {eval_time: 4m, alertname: RoompinSplitHealed, exp_alerts: []}
      - eval_time: 6m
        alertname: RoompinSplitHealed
        exp_alerts:
          - exp_labels: {job: p, severity: warning}
            exp_annotations:
              summary: Split rooms of p have been reunited.
              description: Rooms were briefly on two shards, and some participants had to rejoin. This is expected after a network partition, or if replicas respond slowly.
              runbook: docs/alerts.md#roompinsplithealed
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinsplithealed
    promql_expr_test:
      - eval_time: 10m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinSplitHealed"}', value: 1}]
      - {eval_time: 40m, expr: count by (alertname) (ALERTS), exp_samples: []}

  - name: conflicts are not resolved
    interval: 30s
    input_series:
      - {series: 'roompin_conflicts_total{job="p", instance="a"}', values: 0x9 3x90}
      - {series: 'roompin_conflicts_settled_total{job="p", instance="a"}', values: 0x90}
    promql_expr_test:
      - {eval_time: 5m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 7m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinSplitUnhealed"}', value: 1}]

  - name: all replicas become unreachable
    interval: 30s
    input_series:
      - {series: 'roompin_ready{job="p", instance="a"}', values: 1x20 stale _x400 1x20}
      - {series: 'up{job="p", instance="a"}', values: 1x20 0x400 1x20}
      # Other installations: one restarts, one is removed, one was only tried, and one has never been reached.
      - {series: 'roompin_ready{job="restarts", instance="a"}', values: 1x20 stale _ _ 1x450}
      - {series: 'roompin_ready{job="removed", instance="a"}', values: 1x20 stale}
      - {series: 'up{job="removed", instance="a"}', values: 1x20 stale}
      - {series: 'roompin_ready{job="tried", instance="a"}', values: 0x5 stale}
      - {series: 'up{job="roompin-proxy", instance="a"}', values: _x100 0x350}
      - {series: 'up{job="another-program", instance="a"}', values: 0x450}
    promql_expr_test:
      - {eval_time: 12m, expr: 'count(ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 13m
        expr: count by (alertname, job, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RoompinAllReplicasGone", job="p", severity="critical"}', value: 1}
          - {labels: '{alertname="RoompinAllReplicasGone", job="removed", severity="critical"}', value: 1}
      - eval_time: 3h
        expr: count by (job) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{job="p"}', value: 1}, {labels: '{job="roompin-proxy"}', value: 1}]
      - {eval_time: 3h35m, expr: 'count(ALERTS{job="p"})', exp_samples: []}

  - name: one of three replicas fails
    interval: 30s
    input_series:
      - {series: 'roompin_ready{job="p", instance="a"}', values: 1x200}
      - {series: 'roompin_ready{job="p", instance="b"}', values: 1x200}
      - {series: 'roompin_ready{job="p", instance="c"}', values: 1x20 stale}
      - {series: 'roompin_members{job="p", instance="a", state="ready"}', values: 3x20 2x200}
      - {series: 'roompin_members{job="p", instance="b", state="ready"}', values: 3x20 2x200}
      - {series: 'roompin_members{job="p", instance="c", state="ready"}', values: 3x20 stale}
      # Another installation with a single replica and no cluster section.
      - {series: 'roompin_ready{job="alone", instance="a"}', values: 1x200}
    alert_rule_test:
      - {eval_time: 14m, alertname: RoompinReplicaLost, exp_alerts: []}
      - eval_time: 17m
        alertname: RoompinReplicaLost
        exp_alerts:
          - exp_labels: {job: p, severity: warning}
            exp_annotations:
              summary: The number of ready replicas of p has dropped to 2 within the last hour.
              description: No room has moved, but redundancy is reduced. After a planned scale-down, the alert clears within an hour.
              runbook: docs/alerts.md#roompinreplicalost
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinreplicalost
    promql_expr_test:
      - eval_time: 20m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinReplicaLost"}', value: 1}]
      - {eval_time: 80m, expr: count by (alertname) (ALERTS), exp_samples: []}

  - name: a rolling update takes one minute per replica
    interval: 30s
    input_series:
      - {series: 'roompin_shard_state{job="p", instance="a", shard="s", state="ready"}', values: 1x40}
      - {series: 'roompin_shard_state{job="p", instance="b", shard="s", state="ready"}', values: 1x40}
      - {series: 'roompin_ready{job="p", instance="a"}', values: 1x5 0x1 1x40}
      - {series: 'roompin_ready{job="p", instance="b"}', values: 1x9 0x1 1x40}
      - {series: 'roompin_members{job="p", instance="a", state="ready"}', values: 2x5 1x1 2x1 1x1 2x40}
      - {series: 'roompin_members{job="p", instance="b", state="ready"}', values: 2x5 1x1 2x1 1x1 2x40}
    promql_expr_test:
      - {eval_time: 4m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 10m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: two replicas are partitioned
    interval: 30s
    input_series:
      - {series: 'roompin_shard_state{job="p", instance="a", shard="s", state="ready"}', values: 1x40}
      - {series: 'roompin_shard_state{job="p", instance="b", shard="s", state="ready"}', values: 1x40}
      - {series: 'roompin_ready{job="p", instance="a"}', values: 1x40}
      - {series: 'roompin_ready{job="p", instance="b"}', values: 1x40}
      - {series: 'roompin_members{job="p", instance="a", state="ready"}', values: 2x5 1x40}
      - {series: 'roompin_members{job="p", instance="b", state="ready"}', values: 2x5 1x40}
    promql_expr_test:
      - {eval_time: 4m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 5m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinReplicasApart"}', value: 1}]

  - name: two replicas have no cluster section, and another job has one proxy and a media router
    interval: 30s
    input_series:
      - {series: 'roompin_shard_state{job="p", instance="a", shard="s", state="ready"}', values: 1x40}
      - {series: 'roompin_shard_state{job="p", instance="b", shard="s", state="ready"}', values: 1x40}
      - {series: 'roompin_ready{job="p", instance="a"}', values: 1x40}
      - {series: 'roompin_ready{job="p", instance="b"}', values: 1x40}
      - {series: 'roompin_shard_state{job="single", instance="c", shard="s", state="ready"}', values: 1x40}
      - {series: 'roompin_ready{job="single", instance="c"}', values: 1x40}
      - {series: 'roompin_ready{job="single", instance="router"}', values: 1x40}
      - {series: 'roompin_media_max_flows{job="single", instance="router"}', values: 20000x40}
    promql_expr_test:
      - eval_time: 2m
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinReplicasApart", job="p"}', value: 1}]

  - name: a replica does not become ready
    interval: 30s
    input_series:
      - {series: 'roompin_ready{job="p", instance="a"}', values: 0x40}
    promql_expr_test:
      - {eval_time: 4m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 6m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinNotReady"}', value: 1}]

  - name: one of two shards fails, and a third is no longer discovered
    interval: 30s
    input_series:
      - {series: 'roompin_shard_state{job="p", instance="a", shard="s1", state="ready"}', values: 1x40}
      - {series: 'roompin_shard_state{job="p", instance="a", shard="s1", state="down"}', values: 0x40}
      - {series: 'roompin_shard_state{job="p", instance="a", shard="s2", state="ready"}', values: 1x5 0x40}
      - {series: 'roompin_shard_state{job="p", instance="a", shard="s2", state="down"}', values: 0x5 1x40}
      - {series: 'roompin_shard_state{job="p", instance="a", shard="s3", state="down"}', values: 1x40}
      - {series: 'roompin_shard_present{job="p", instance="a", shard="s1"}', values: 1x40}
      - {series: 'roompin_shard_present{job="p", instance="a", shard="s2"}', values: 1x40}
      - {series: 'roompin_shard_present{job="p", instance="a", shard="s3"}', values: 0x40}
      - {series: 'roompin_findings{job="p", instance="a", severity="warning", kind="shard_down"}', values: 0x5 1x40}
      # An operator has taken this shard out of service.
      - {series: 'roompin_shard_state{job="patched", instance="a", shard="s1", state="down"}', values: 1x40}
      - {series: 'roompin_shard_present{job="patched", instance="a", shard="s1"}', values: 1x40}
      - {series: 'roompin_findings{job="patched", instance="a", severity="info", kind="shard_down"}', values: 1x40}
    alert_rule_test:
      - {eval_time: 2m, alertname: RoompinShardDown, exp_alerts: []}
      - eval_time: 5m
        alertname: RoompinShardDown
        exp_alerts:
          - exp_labels: {job: p, shard: s2, severity: warning}
            exp_annotations:
              summary: Shard s2 of p is down.
              description: The shard's rooms move to other shards, unless their calls still work.
              runbook: docs/alerts.md#roompinsharddown
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinsharddown
    promql_expr_test:
      - eval_time: 10m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinShardDown"}', value: 1}]

  - name: no shard accepts new rooms
    interval: 30s
    input_series:
      - {series: 'roompin_findings{job="p", instance="a", severity="critical", kind="no_shard"}', values: 0x5 1x40}
    promql_expr_test:
      - {eval_time: 2m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 5m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinNoShardReady"}', value: 1}]

  - name: the pin table exceeds 80% and then becomes full
    interval: 30s
    input_series:
      - {series: 'roompin_table_entries{job="p", instance="a"}', values: 700x9 810x20 1000x40}
      - {series: 'roompin_table_limit{job="p", instance="a"}', values: 1000x70}
      - {series: 'roompin_findings{job="p", instance="a", severity="critical", kind="room_limit"}', values: 0x29 1x40}
    alert_rule_test:
      - {eval_time: 4m, alertname: RoompinTableNearBound, exp_alerts: []}
      - eval_time: 11m
        alertname: RoompinTableNearBound
        exp_alerts:
          - exp_labels: {job: p, severity: warning}
            exp_annotations:
              summary: The pin table of p is 81% full.
              description: When the table is full, new rooms are refused. Rooms in use are never evicted.
              runbook: docs/alerts.md#roompintablenearbound
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompintablenearbound
    promql_expr_test:
      - eval_time: 12m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinTableNearBound"}', value: 1}]
      - eval_time: 20m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RoompinTableFull"}', value: 1}
          - {labels: '{alertname="RoompinTableNearBound"}', value: 1}

  - name: a budget fills up before clients are refused and connections fail
    interval: 1m
    input_series:
      - {series: 'roompin_budget_used_ratio{job="p", instance="a", budget="ports"}', values: 0.4x4 0.55x20}
      - {series: 'roompin_front_refusals_total{job="p", instance="a", reason="overloaded"}', values: 0x12 1+1x12}
      - {series: 'roompin_findings{job="p", instance="a", severity="critical", kind="local_errors"}', values: 0x16 1x9}
    promql_expr_test:
      - {eval_time: 4m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 11m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinBudgetFilling"}', value: 1}]
      - eval_time: 20m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RoompinBudgetFilling"}', value: 1}
          - {labels: '{alertname="RoompinLocalErrors"}', value: 1}
          - {labels: '{alertname="RoompinOverloaded"}', value: 1}

  - name: claims fall back briefly after a crash
    interval: 30s
    input_series:
      - {series: 'roompin_claim_seconds_count{job="p", instance="a", outcome="fallback"}', values: 0x9 40x40}
    promql_expr_test:
      - {eval_time: 6m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 12m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: claims keep falling back because the mesh is slow
    interval: 30s
    input_series:
      - {series: 'roompin_claim_seconds_count{job="p", instance="a", outcome="fallback"}', values: 0x9 0+1x40}
      - {series: 'roompin_mesh_lag_seconds{job="p", instance="a", member="b:7946"}', values: 0.004x9 0.25x40}
    alert_rule_test:
      - eval_time: 12m
        alertname: RoompinClaimsFallBack
        exp_alerts:
          - exp_labels: {job: p, severity: warning}
            exp_annotations:
              summary: Replicas of p have been placing new rooms without coordination for 5 minutes.
              description: Participants who open a new room at the same time through different replicas may reach different shards.
              runbook: docs/alerts.md#roompinclaimsfallback
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinclaimsfallback
    promql_expr_test:
      - eval_time: 12m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RoompinClaimsFallBack"}', value: 1}
          - {labels: '{alertname="RoompinMeshLag"}', value: 1}

  - name: the Kubernetes API server becomes unreachable
    interval: 30s
    input_series:
      - {series: 'roompin_discovery_answered_timestamp_seconds{job="p", instance="a", source="kubernetes"}', values: 0+30x10 300x40}
      - {series: 'roompin_discovery_answered_timestamp_seconds{job="p", instance="a", source="static"}', values: 0x60}
    alert_rule_test:
      - {eval_time: 9m, alertname: RoompinDiscoveryStale, exp_alerts: []}
      - eval_time: 12m
        alertname: RoompinDiscoveryStale
        exp_alerts:
          - exp_labels: {job: p, instance: a, source: kubernetes, severity: warning}
            exp_annotations:
              summary: Replica a has had no response from discovery source kubernetes for 7m 0s.
              description: Known shards stay in use. New shards are not discovered, and only health checks detect removed shards.
              runbook: docs/alerts.md#roompindiscoverystale
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompindiscoverystale

  - name: forty rooms move away from a failed shard
    interval: 30s
    input_series:
      - {series: 'roompin_pins_moved_away_total{job="p", instance="a", from="s1"}', values: 0x9 40x40}
    promql_expr_test:
      - {eval_time: 4m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 6m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinRoomsMoved"}', value: 1}]

  - name: the disk is full
    interval: 30s
    input_series:
      - {series: 'roompin_snapshot_writes_total{job="p", instance="a", result="error"}', values: 0x5 0+1x40}
      - {series: 'roompin_snapshot_writes_total{job="p", instance="a", result="ok"}', values: 0+1x5 5x40}
      # A replica with a single failed write.
      - {series: 'roompin_snapshot_writes_total{job="p", instance="b", result="error"}', values: 0x5 1x50}
    promql_expr_test:
      - {eval_time: 4m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 15m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinSnapshotFailing", instance="a"}', value: 1}]

  - name: a reload fails, and a later reload succeeds
    interval: 30s
    input_series:
      - {series: 'roompin_config_last_reload_successful{job="p", instance="a"}', values: 1x9 0x20 1x20}
    promql_expr_test:
      - eval_time: 6m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinReloadFailed"}', value: 1}]
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: only one of two certificates is renewed in time
    interval: 30s
    input_series:
      - {series: 'roompin_tls_certificate_expiry_timestamp_seconds{job="p", instance="a", certificate="new.pem"}', values: 1210000x9 7776000x40}
      - {series: 'roompin_tls_certificate_expiry_timestamp_seconds{job="p", instance="a", certificate="old.pem"}', values: 1210000x50}
    promql_expr_test:
      - {eval_time: 9m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 20m
        expr: count by (alertname, certificate) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinCertificateExpiring", certificate="old.pem"}', value: 1}]

  - name: the warning period follows a certificate's lifetime
    interval: 1m
    input_series:
      - {series: 'roompin_tls_certificate_expiry_timestamp_seconds{job="p", instance="a", certificate="short-due.pem"}', values: 172800x25}
      - {series: 'roompin_tls_certificate_lifetime_seconds{job="p", instance="a", certificate="short-due.pem"}', values: 518400x25}
      - {series: 'roompin_tls_certificate_expiry_timestamp_seconds{job="p", instance="a", certificate="short-late.pem"}', values: 86400x25}
      - {series: 'roompin_tls_certificate_lifetime_seconds{job="p", instance="a", certificate="short-late.pem"}', values: 518400x25}
      - {series: 'roompin_tls_certificate_expiry_timestamp_seconds{job="p", instance="a", certificate="year-due.pem"}', values: 2592000x25}
      - {series: 'roompin_tls_certificate_lifetime_seconds{job="p", instance="a", certificate="year-due.pem"}', values: 31536000x25}
      - {series: 'roompin_tls_certificate_expiry_timestamp_seconds{job="p", instance="a", certificate="year-late.pem"}', values: 1123200x25}
      - {series: 'roompin_tls_certificate_lifetime_seconds{job="p", instance="a", certificate="year-late.pem"}', values: 31536000x25}
    promql_expr_test:
      - eval_time: 20m
        expr: count by (alertname, certificate) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RoompinCertificateExpiring", certificate="short-late.pem"}', value: 1}
          - {labels: '{alertname="RoompinCertificateExpiring", certificate="year-late.pem"}', value: 1}

  - name: one replica's renewal succeeds at a retry, and another's keeps failing for an hour
    interval: 1m
    input_series:
      - {series: 'roompin_acme_failing{job="p", instance="a"}', values: 0x4 1x20 0x60}
      - {series: 'roompin_acme_failing{job="p", instance="b"}', values: 0x4 1x60 0x20}
    promql_expr_test:
      - {eval_time: 25m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 40m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinAcmeFailing", instance="b"}', value: 1}]
      - {eval_time: 70m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: a task panics on one replica, and another replica restarts after an earlier panic
    interval: 30s
    input_series:
      - {series: 'roompin_task_panics_total{job="p", instance="a"}', values: 0x9 1x60}
      - {series: 'roompin_task_panics_total{job="p", instance="b"}', values: 1x9 0x60}
    alert_rule_test:
      - {eval_time: 4m, alertname: RoompinTaskPanicked, exp_alerts: []}
      - eval_time: 6m
        alertname: RoompinTaskPanicked
        exp_alerts:
          - exp_labels: {job: p, instance: a, severity: warning}
            exp_annotations:
              summary: A task panicked in replica a of p.
              description: This is a bug in Roompin. The proxy restarts the task, or fails its liveness check if it cannot.
              runbook: docs/alerts.md#roompintaskpanicked
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompintaskpanicked
      - {eval_time: 25m, alertname: RoompinTaskPanicked, exp_alerts: []}

  - name: one of two media routers becomes full, loses a bridge and cannot write its state
    interval: 30s
    input_series:
      - {series: 'roompin_ready{job="m", instance="a"}', values: 1x50}
      - {series: 'roompin_ready{job="m", instance="b"}', values: 1x50}
      - {series: 'roompin_members{job="m", instance="a", state="ready"}', values: 0x50}
      - {series: 'roompin_media_max_flows{job="m", instance="a"}', values: 20000x50}
      - {series: 'roompin_findings{job="m", instance="a", severity="critical", kind="media_refused"}', values: 0x26 1x24}
      - {series: 'roompin_findings{job="m", instance="a", severity="critical", kind="bridge_silent"}', values: 0x26 1x24}
      - {series: 'roompin_media_state_failures_total{job="m", instance="a"}', values: 0x20 0+3x30}
    promql_expr_test:
      - {eval_time: 10m, expr: 'count by (alertname) (ALERTS)', exp_samples: []}
      - eval_time: 24m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RoompinMediaRefused"}', value: 1}
          - {labels: '{alertname="RoompinMediaBridgeSilent"}', value: 1}
          - {labels: '{alertname="RoompinMediaStateFailing"}', value: 1}

  - name: a lasting finding fires with its own severity, and only once
    interval: 30s
    input_series:
      - {series: 'roompin_findings{job="p", instance="a", severity="critical", kind="jicofo"}', values: 1x20 0x20}
      - {series: 'roompin_findings{job="p", instance="b", severity="critical", kind="jicofo"}', values: 1x20 0x20}
      - {series: 'roompin_findings{job="p", instance="a", severity="warning", kind="shard_down"}', values: 1x40}
      - {series: 'roompin_findings{job="p", instance="a", severity="info", kind="not_checked"}', values: 1x40}
    promql_expr_test:
      - {eval_time: 1m, expr: 'count(ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 5m
        expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinFindings", severity="critical"}', value: 1}]
      - {eval_time: 12m, expr: count(ALERTS), exp_samples: []}

  - name: a fault of a certificate fires once, whether or not it has an alert of its own
    interval: 30s
    input_series:
      - {series: 'roompin_findings{job="chain", instance="a", severity="warning", kind="certificate"}', values: 1x40}
      - {series: 'roompin_findings{job="expiry", instance="b", severity="warning", kind="certificate"}', values: 1x40}
      - {series: 'roompin_findings{job="expiry", instance="b", severity="critical", kind="certificate"}', values: 0x32 1x8}
      - {series: 'roompin_tls_certificate_expiry_timestamp_seconds{job="expiry", instance="b", certificate="c"}', values: 86400x40}
    promql_expr_test:
      - eval_time: 5m
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinFindings", job="chain"}', value: 1}]
      - eval_time: 15m
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RoompinFindings", job="chain"}', value: 1}
          - {labels: '{alertname="RoompinCertificateExpiring", job="expiry"}', value: 1}
      - eval_time: 19m
        expr: count by (job) (ALERTS{alertstate="firing", severity="critical"})
        exp_samples: [{labels: '{job="expiry"}', value: 1}]

  - name: findings about joins, media, splits and calls fire after two minutes, and an incident does not fire
    interval: 30s
    input_series:
      - {series: 'roompin_findings{job="p", instance="a", severity="warning", kind="joins"}', values: _ _ 1x10 0x10}
      - {series: 'roompin_findings{job="p", instance="a", severity="warning", kind="media"}', values: _ _ 1x10 0x10}
      - {series: 'roompin_findings{job="p", instance="a", severity="warning", kind="split"}', values: _ _ 1x10 0x10}
      - {series: 'roompin_findings{job="p", instance="a", severity="warning", kind="calls"}', values: _ _ 1x10 0x10}
      - {series: 'roompin_findings{job="p", instance="a", severity="info", kind="incident"}', values: _ _ 1x10 0x10}
    promql_expr_test:
      - {eval_time: 2m30s, expr: 'count(ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 3m
        expr: count by (alertname, kind) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="RoompinFindings", kind="joins"}', value: 1}
          - {labels: '{alertname="RoompinFindings", kind="media"}', value: 1}
          - {labels: '{alertname="RoompinFindings", kind="split"}', value: 1}
          - {labels: '{alertname="RoompinFindings", kind="calls"}', value: 1}
      - {eval_time: 8m, expr: count(ALERTS), exp_samples: []}

  - name: a finding names each shard that it concerns, once for all replicas
    interval: 30s
    input_series:
      - {series: 'roompin_findings{job="p", instance="a", severity="warning", kind="joins", shard="s1"}', values: 1x10}
      - {series: 'roompin_findings{job="p", instance="b", severity="warning", kind="joins", shard="s1"}', values: 1x10}
      - {series: 'roompin_findings{job="p", instance="a", severity="warning", kind="joins", shard="s2"}', values: 0x10}
      - {series: 'roompin_findings{job="p", instance="a", severity="warning", kind="configuration"}', values: 1x10}
    alert_rule_test:
      - eval_time: 3m
        alertname: RoompinFindings
        exp_alerts:
          - exp_labels: {job: p, severity: warning, kind: joins, shard: s1}
            exp_annotations:
              summary: The proxies of p have found a problem of the kind joins on shard s1.
              description: Run 'roompin-proxy ctl status' for its cause and its cure.
              runbook: docs/alerts.md#roompinfindings
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinfindings
          - exp_labels: {job: p, severity: warning, kind: configuration}
            exp_annotations:
              summary: The proxies of p have found a problem of the kind configuration.
              description: Run 'roompin-proxy ctl status' for its cause and its cure.
              runbook: docs/alerts.md#roompinfindings
              runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinfindings
