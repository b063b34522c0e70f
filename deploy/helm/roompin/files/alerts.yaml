# Prometheus alerting rules for roompin-proxy and roompin-controller. Load this file with `rule_files`.
# docs/alerts.md has a runbook for each alert.
#
# The rules group replicas by the label `job`, so each installation needs its own job.
#
# `critical` means that people cannot meet, or that something is about to be lost. Such an alert repeats a finding of the
# proxies or a condition of the controller, unless only Prometheus can see the fault. If a restart can cause the fault,
# the alert waits for at least two minutes. `warning` means that people can still meet, but something needs attention.
#
# After a change, run deploy/prometheus/rule.py to regenerate prometheus-rule.yaml, and test the rules with
# `promtool test rules deploy/prometheus/tests/*.yaml`.
groups:
  - name: roompin-proxy
    rules:
      - alert: RoompinFindings
        # The alert takes its severity from the finding. The excluded findings have alerts of their own.
        expr: >-
          max by (job, severity, kind, shard) (roompin_findings{severity="critical",
          kind!~"bridge_silent|local_errors|media_refused|no_shard|room_limit"}
          or roompin_findings{severity="warning", kind!~"certificate|discovery|reload|shard_down|snapshot"}
          or (roompin_findings{severity="warning", kind="certificate"}
          unless on (job, instance) ALERTS{alertname=~"RoompinCertificateExpiring|RoompinAcmeFailing"})) > 0
        for: 2m
        annotations:
          summary: The proxies of {{ $labels.job }} have found a problem of the kind {{ $labels.kind }}{{ with $labels.shard }} on shard {{ . }}{{ end }}.
          description: Run 'roompin-proxy ctl status' for its cause and its cure.
          runbook: docs/alerts.md#roompinfindings
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinfindings

      - alert: RoompinSplitHealed
        expr: sum by (job) (increase(roompin_conflicts_settled_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Split rooms of {{ $labels.job }} have been reunited.
          description: Rooms were briefly on two shards, and some participants had to rejoin. This is expected after a network partition, or if replicas respond slowly.
          runbook: docs/alerts.md#roompinsplithealed
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinsplithealed

      - alert: RoompinSplitUnhealed
        expr: >-
          sum by (job) (increase(roompin_conflicts_total[10m])) > 0
          unless sum by (job) (increase(roompin_conflicts_settled_total[10m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Rooms of {{ $labels.job }} are split across two shards, and the conflict has not been resolved.
          description: Participants in the same room may be unable to see each other.
          runbook: docs/alerts.md#roompinsplitunhealed
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinsplitunhealed

      - alert: RoompinAllReplicasGone
        # A job belongs to proxies if it has had one, or if its name says so. The alert lasts while the job has targets.
        expr: >-
          (group by (job) (max_over_time(roompin_ready[1h]) == 1)
          or group by (job) (up{job=~"(.*/)?roompin-proxy.*"})
          or group by (job) (ALERTS{alertname="RoompinAllReplicasGone"} and on (job) up == 0))
          unless group by (job) (roompin_ready)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No replica of {{ $labels.job }} is reachable.
          description: Participants cannot join, and running calls lose signalling.
          runbook: docs/alerts.md#roompinallreplicasgone
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinallreplicasgone

      - alert: RoompinReplicaLost
        expr: >-
          max by (job) (roompin_members{state="ready"})
          < max by (job) (max_over_time(roompin_members{state="ready"}[1h]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The number of ready replicas of {{ $labels.job }} has dropped to {{ $value }} within the last hour.
          description: No room has moved, but redundancy is reduced. After a planned scale-down, the alert clears within an hour.
          runbook: docs/alerts.md#roompinreplicalost
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinreplicalost

      - alert: RoompinReplicasApart
        # A proxy without a `cluster` section lists no members, and counts as one. A proxy without shards, such as a media
        # router, needs no cluster.
        expr: >-
          (min by (job) (roompin_members{state="ready"} and on (job, instance) roompin_shard_state)
          or max by (job) (roompin_ready))
          < count by (job) (roompin_ready == 1 and on (job, instance) roompin_shard_state)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A replica of {{ $labels.job }} sees only {{ $value }} of the ready replicas.
          description: The replicas place new rooms independently, so new rooms may be split until the replicas reconnect.
          runbook: docs/alerts.md#roompinreplicasapart
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinreplicasapart

      - alert: RoompinNotReady
        expr: roompin_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Replica {{ $labels.instance }} of {{ $labels.job }} is not ready.
          description: The replica receives no new connections. It is stuck starting, joining the cluster or shutting down.
          runbook: docs/alerts.md#roompinnotready
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinnotready

      - alert: RoompinShardDown
        # If no other shard takes its rooms, the critical finding raises RoompinFindings and RoompinNoShardReady.
        expr: >-
          max by (job, shard) (roompin_shard_state{state="down"} == 1 and ignoring (state) roompin_shard_present == 1
          and on (job, instance) roompin_findings{kind="shard_down", severity!="info"} > 0)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Shard {{ $labels.shard }} of {{ $labels.job }} is down.
          description: The shard's rooms move to other shards, unless their calls still work.
          runbook: docs/alerts.md#roompinsharddown
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinsharddown

      - alert: RoompinNoShardReady
        expr: max by (job, instance) (roompin_findings{kind="no_shard", severity="critical"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Replica {{ $labels.instance }} of {{ $labels.job }} has no shard that accepts new rooms.
          description: Requests for new rooms receive status 503.
          runbook: docs/alerts.md#roompinnoshardready
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinnoshardready

      - alert: RoompinBudgetFilling
        expr: avg_over_time(roompin_budget_used_ratio[2m]) > 0.5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.budget }} budget of {{ $labels.instance }} is {{ $value | humanizePercentage }} used.
          description: From 60%, the proxy refuses new work from the heaviest sources.
          runbook: docs/alerts.md#roompinbudgetfilling
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinbudgetfilling

      - alert: RoompinOverloaded
        expr: sum by (job, instance) (increase(roompin_front_refusals_total{reason=~"overloaded|too_many_connections|source_rooms"}[5m])) > 0
        labels: {severity: warning}
        annotations:
          summary: The proxy {{ $labels.instance }} is refusing clients for lack of resources.
          description: Running calls continue. The log names the resource and the source.
          runbook: docs/alerts.md#roompinoverloaded
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinoverloaded

      - alert: RoompinLocalErrors
        expr: max by (job, instance) (roompin_findings{kind="local_errors", severity="critical"}) > 0
        # The finding has already waited for three minutes.
        labels: {severity: critical}
        annotations:
          summary: The proxy {{ $labels.instance }} lacks ports, files, memory or CPU time.
          description: Requests fail, and health checks have no result.
          runbook: docs/alerts.md#roompinlocalerrors
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinlocalerrors

      - alert: RoompinTableNearBound
        expr: max by (job) (roompin_table_entries / roompin_table_limit) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The pin table of {{ $labels.job }} is {{ $value | humanizePercentage }} full.
          description: When the table is full, new rooms are refused. Rooms in use are never evicted.
          runbook: docs/alerts.md#roompintablenearbound
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompintablenearbound

      - alert: RoompinTableFull
        expr: max by (job) (roompin_findings{kind="room_limit", severity="critical"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The pin table of {{ $labels.job }} is full.
          description: Requests for new rooms receive status 503. Existing rooms are not affected.
          runbook: docs/alerts.md#roompintablefull
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompintablefull

      - alert: RoompinClaimsFallBack
        expr: sum by (job) (increase(roompin_claim_seconds_count{outcome="fallback"}[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Replicas of {{ $labels.job }} have been placing new rooms without coordination for 5 minutes.
          description: Participants who open a new room at the same time through different replicas may reach different shards.
          runbook: docs/alerts.md#roompinclaimsfallback
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinclaimsfallback

      - alert: RoompinMeshLag
        expr: max by (job, instance, member) (roompin_mesh_lag_seconds) > 0.1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Messages from {{ $labels.instance }} to {{ $labels.member }} are delayed by {{ $value | humanizeDuration }}.
          description: Claims for new rooms may time out, in which case a replica places the room without its owner.
          runbook: docs/alerts.md#roompinmeshlag
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmeshlag

      - alert: RoompinDiscoveryStale
        # The static list is not polled, so its timestamp does not advance.
        expr: time() - roompin_discovery_answered_timestamp_seconds{source!="static"} > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Replica {{ $labels.instance }} has had no response from discovery source {{ $labels.source }} for {{ $value | humanizeDuration }}.
          description: Known shards stay in use. New shards are not discovered, and only health checks detect removed shards.
          runbook: docs/alerts.md#roompindiscoverystale
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompindiscoverystale

      - alert: RoompinRoomsMoved
        expr: sum by (job, from) (increase(roompin_pins_moved_away_total[5m])) > 20
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} rooms of {{ $labels.job }} moved away from shard {{ $labels.from }} in the last 5 minutes."
          description: The participants of these rooms had to rejoin.
          runbook: docs/alerts.md#roompinroomsmoved
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinroomsmoved

      - alert: RoompinSnapshotFailing
        expr: sum by (job, instance) (increase(roompin_snapshot_writes_total{result="error"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Replica {{ $labels.instance }} of {{ $labels.job }} cannot write its pin snapshot.
          description: If all replicas stop at the same time, rooms may be placed on different shards after the restart.
          runbook: docs/alerts.md#roompinsnapshotfailing
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinsnapshotfailing

      - alert: RoompinReloadFailed
        expr: roompin_config_last_reload_successful == 0
        labels: {severity: warning}
        annotations:
          summary: Replica {{ $labels.instance }} of {{ $labels.job }} failed to reload its configuration.
          description: The previous configuration stays active, but the replica may fail to restart with the new file.
          runbook: docs/alerts.md#roompinreloadfailed
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinreloadfailed

      - alert: RoompinCertificateExpiring
        expr: |
          roompin_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          unless roompin_tls_certificate_expiry_timestamp_seconds - time() >= roompin_tls_certificate_lifetime_seconds / 6
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Certificate {{ $labels.certificate }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
          description: Connections fail once the certificate has expired.
          runbook: docs/alerts.md#roompincertificateexpiring
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompincertificateexpiring

      - alert: RoompinAcmeFailing
        expr: roompin_acme_failing == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Replica {{ $labels.instance }} of {{ $labels.job }} cannot obtain or store an automatic certificate.
          description: The replica keeps serving the certificate that it has, and retries. The status page shows the cause.
          runbook: docs/alerts.md#roompinacmefailing
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinacmefailing

      - alert: RoompinTaskPanicked
        expr: sum by (job, instance) (increase(roompin_task_panics_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A task panicked in replica {{ $labels.instance }} of {{ $labels.job }}.
          description: This is a bug in Roompin. The proxy restarts the task, or fails its liveness check if it cannot.
          runbook: docs/alerts.md#roompintaskpanicked
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompintaskpanicked

      - alert: RoompinMediaRefused
        expr: max by (job, instance) (roompin_findings{kind="media_refused", severity="critical"}) > 0
        # The finding has already waited for three minutes.
        labels: {severity: critical}
        annotations:
          summary: Media router {{ $labels.instance }} of {{ $labels.job }} is refusing new flows.
          description: Participants who join receive media late or not at all. Running calls are not affected.
          runbook: docs/alerts.md#roompinmediarefused
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmediarefused

      - alert: RoompinMediaBridgeSilent
        expr: max by (job, instance) (roompin_findings{kind="bridge_silent", severity="critical"}) > 0
        # The finding has already waited for three minutes.
        labels: {severity: critical}
        annotations:
          summary: A bridge does not respond to the packets that {{ $labels.instance }} forwards.
          description: Its participants receive no audio or video. 'roompin-proxy ctl status' names the bridge.
          runbook: docs/alerts.md#roompinmediabridgesilent
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmediabridgesilent

      - alert: RoompinMediaStateFailing
        expr: increase(roompin_media_state_failures_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Media router {{ $labels.instance }} of {{ $labels.job }} cannot write its state file.
          description: A restart of the router would interrupt its calls for several seconds.
          runbook: docs/alerts.md#roompinmediastatefailing
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmediastatefailing

  - name: roompin-controller
    rules:
      - alert: RoompinJitsiUnavailable
        expr: max by (job, namespace, jitsi) (roompin_controller_jitsi_critical) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: People cannot meet on the Jitsi {{ $labels.namespace }}/{{ $labels.jitsi }}.
          description: Run 'kubectl -n {{ $labels.namespace }} describe jitsi {{ $labels.jitsi }}', and read the conditions that are false.
          runbook: docs/alerts.md#roompinjitsiunavailable
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinjitsiunavailable

      - alert: RoompinControllerWithoutLeader
        # The second operand yields 0 if all replicas are unreachable. It lasts while the job has targets.
        expr: >-
          sum by (job) (roompin_controller_leader) != 1
          or 0 * (group by (job) (max_over_time(roompin_controller_leader[1h]))
          or group by (job) (ALERTS{alertname="RoompinControllerWithoutLeader"} and on (job) up == 0))
          unless sum by (job) (roompin_controller_leader)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Controller {{ $labels.job }} has {{ $value }} leaders instead of one.
          description: Without a leader, nothing is scaled, drained or repaired. Running calls are not affected.
          runbook: docs/alerts.md#roompincontrollerwithoutleader
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompincontrollerwithoutleader

      - alert: RoompinControllerErrors
        expr: >-
          sum by (job, kind) (rate(roompin_controller_reconciles_total{result="error"}[5m]))
          / sum by (job, kind) (rate(roompin_controller_reconciles_total[5m])) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the {{ $labels.kind }} reconciliations of {{ $labels.job }} are failing."
          description: The controller cannot apply the desired state.
          runbook: docs/alerts.md#roompincontrollererrors
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompincontrollererrors

      - alert: RoompinShardDegraded
        expr: sum by (job, phase) (roompin_controller_shards{phase=~"Degraded|Invalid"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} shards of {{ $labels.job }} are in the phase {{ $labels.phase }}."
          description: A Degraded shard has lost a component or all its bridges. An Invalid shard has an error in its spec.
          runbook: docs/alerts.md#roompinsharddegraded
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinsharddegraded

      - alert: RoompinShardsOverloaded
        expr: max by (namespace, jitsi) (roompin_controller_jitsi_stress) > 1.3
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The shards of {{ $labels.namespace }}/{{ $labels.jitsi }} are at {{ $value | humanize }} times their target load.
          description: Autoscaling has reached its maximum or is too slow. Joining a conference may take longer.
          runbook: docs/alerts.md#roompinshardsoverloaded
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinshardsoverloaded

      - alert: RoompinDrainOverdue
        expr: time() - (roompin_controller_next_drain_deadline_timestamp_seconds > 0) > 240
        labels: {severity: warning}
        annotations:
          summary: The drain deadline of a shard of {{ $labels.job }} passed {{ $value | humanizeDuration }} ago.
          description: The shard should have been deleted at its deadline, but it still exists.
          runbook: docs/alerts.md#roompindrainoverdue
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompindrainoverdue

      - alert: RoompinCallsCut
        expr: sum by (job) (increase(roompin_controller_warnings_total{reason=~"DrainDeadlineExceeded|Evacuating"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A shard, bridge, Jigasi or machine of {{ $labels.job }} was removed at its drain deadline without being known to be empty.
          description: Any participants were disconnected. The event DrainDeadlineExceeded, or the log for machines, gives their number.
          runbook: docs/alerts.md#roompincallscut
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompincallscut

      - alert: RoompinRecorderSparesShort
        # Fires if fewer recorders are idle than desired, or if the group is at its maximum and all are busy.
        expr: >-
          roompin_controller_group_idle < roompin_controller_group_desired - roompin_controller_group_busy
          or (roompin_controller_group_idle == 0 and roompin_controller_group_busy > 0 and roompin_controller_group_busy >= roompin_controller_group_max)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.shard }} has too few idle recorders ({{ $labels.kind }}): {{ $value }}."
          description: Requests to start a recording may be refused.
          runbook: docs/alerts.md#roompinrecordersparesshort
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinrecordersparesshort

      - alert: RoompinRecordingLost
        expr: sum by (job) (increase(roompin_controller_warnings_total{reason="RecordingLost"}[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: A recording managed by {{ $labels.job }} is lost or incomplete.
          description: A recorder failed while recording, or a recording was not retrieved in time. The event RecordingLost names the recorder.
          runbook: docs/alerts.md#roompinrecordinglost
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinrecordinglost

      - alert: RoompinRecordingFailed
        expr: sum by (job, outcome) (increase(roompin_controller_recordings_total{outcome=~"failed|incomplete|unconfirmed"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A recording managed by {{ $labels.job }} has the outcome {{ $labels.outcome }}.
          description: The shard's events name the recorder and the cause.
          runbook: docs/alerts.md#roompinrecordingfailed
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinrecordingfailed

      - alert: RoompinSpecNotInEffect
        # A pod that cannot start is replaced from time to time, which briefly ends the stall.
        expr: max without (instance, pod) (max_over_time(roompin_controller_stalled[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The spec of {{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} is not in effect ({{ $labels.reason }}).
          description: The spec is invalid, or its rollout is stuck. Earlier settings still apply.
          runbook: docs/alerts.md#roompinspecnotineffect
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinspecnotineffect

      - alert: RoompinControllerWatchFailing
        expr: sum by (job) (increase(roompin_controller_errors_total{reason="watch"}[3m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The controller {{ $labels.job }} cannot watch its objects.
          description: It misses new resources, and reacts late to changes and failures.
          runbook: docs/alerts.md#roompincontrollerwatchfailing
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompincontrollerwatchfailing

      - alert: RoompinRecordingWaits
        expr: sum by (job, namespace) (roompin_controller_shard_waiting_recordings) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A recording in {{ $labels.namespace }} has not been stored.
          description: It waits in its pod for a bucket, a script, its node or its container. The condition RecordingsAtRisk says which.
          runbook: docs/alerts.md#roompinrecordingwaits
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinrecordingwaits

      - alert: RoompinBucketUnusable
        expr: max by (job, namespace) (roompin_controller_shard_bucket_unusable) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The recorders in {{ $labels.namespace }} cannot upload to their bucket.
          description: People can record, but their recordings will wait in the pods.
          runbook: docs/alerts.md#roompinbucketunusable
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinbucketunusable

      - alert: RoompinNoSpareRecorder
        expr: increase(roompin_controller_shard_without_spare_seconds_total[5m]) > 100
        labels: {severity: warning}
        annotations:
          summary: Shard {{ $labels.shard }} had no idle recorder for a third of the last five minutes.
          description: Any request to record in that time was refused.
          runbook: docs/alerts.md#roompinnosparerecorder
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinnosparerecorder

      - alert: RoompinBridgeOverloaded
        expr: roompin_controller_shard_highest_stress >= 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A bridge of {{ $labels.shard }} has a stress level of {{ $value | humanize }}.
          description: Its participants may get worse video, or fewer videos.
          runbook: docs/alerts.md#roompinbridgeoverloaded
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinbridgeoverloaded

      - alert: RoompinBridgesAtMost
        expr: >-
          (roompin_controller_group_instances + roompin_controller_group_draining or roompin_controller_group_instances)
          >= roompin_controller_group_max{kind="jvb"}
          and roompin_controller_group_stress{kind="jvb"} > 0.6
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The bridges of {{ $labels.shard }} have reached their maximum number, and are under high load.
          description: Video quality may degrade if more participants join.
          runbook: docs/alerts.md#roompinbridgesatmost
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinbridgesatmost

  - name: roompin-machines
    rules:
      - alert: RoompinMachinesDown
        expr: >-
          (count by (job) (max_over_time(roompin_machines_limit[1d]))
          or count by (job) (ALERTS{alertname="RoompinMachinesDown"} and on (job) up == 0))
          unless count by (job) (roompin_machines_limit)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The autoscaler {{ $labels.job }} is unreachable.
          description: Machines keep running, but none is launched or deleted. After a planned removal, the alert clears within a day.
          runbook: docs/alerts.md#roompinmachinesdown
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmachinesdown

      - alert: RoompinMachinesFailToStart
        expr: roompin_machines_group_failed_starts >= 3
        labels: {severity: warning}
        annotations:
          summary: New machines of group {{ $labels.group }} do not work.
          description: Machines are launched one at a time, at growing intervals, until one of them works.
          runbook: docs/alerts.md#roompinmachinesfailtostart
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmachinesfailtostart

      - alert: RoompinMachineLaunchesFail
        expr: roompin_machines_group_failed_launches >= 3
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The cloud rejects launches for group {{ $labels.group }}.
          description: The group cannot grow.
          runbook: docs/alerts.md#roompinmachinelaunchesfail
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmachinelaunchesfail

      - alert: RoompinMachineListFailing
        expr: roompin_machines_list_failing == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The machines of cloud {{ $labels.cloud }} cannot be listed.
          description: No machine is launched or deleted in this cloud.
          runbook: docs/alerts.md#roompinmachinelistfailing
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmachinelistfailing

      - alert: RoompinSidecarsSilent
        expr: roompin_machines_group_sidecar_outage == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Fewer than half of the sidecars of group {{ $labels.group }} report.
          description: Silent machines are kept, because they may be in use.
          runbook: docs/alerts.md#roompinsidecarssilent
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinsidecarssilent

      - alert: RoompinMachinesUnreachable
        expr: roompin_machines_group_unreachable > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Machines of group {{ $labels.group }} do not report, but may carry calls.
          description: They cannot be shut down gracefully, and are deleted at their drain deadline.
          runbook: docs/alerts.md#roompinmachinesunreachable
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmachinesunreachable

      - alert: RoompinBridgesNotJoined
        expr: roompin_machines_group_not_joined > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Bridges of group {{ $labels.group }} have not joined all of their shards.
          description: The other shards cannot use them.
          runbook: docs/alerts.md#roompinbridgesnotjoined
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinbridgesnotjoined

      - alert: RoompinSidecarsUnmatched
        expr: roompin_machines_group_unmatched_sidecars > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Sidecars of group {{ $labels.group }} report IDs that the cloud does not list.
          description: Their machines cannot be deleted, and their load is ignored unless the cloud is custom.
          runbook: docs/alerts.md#roompinsidecarsunmatched
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinsidecarsunmatched

      - alert: RoompinMachinesUnlisted
        expr: roompin_machines_group_unlisted > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The cloud's list lacks machines of group {{ $labels.group }}.
          description: They may cost money after they have shut down.
          runbook: docs/alerts.md#roompinmachinesunlisted
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmachinesunlisted

      - alert: RoompinMachineInstancesFailed
        expr: roompin_machines_group_failed > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Instances of group {{ $labels.group }} do not work.
          description: Their replacements do not work either, or cannot be launched.
          runbook: docs/alerts.md#roompinmachineinstancesfailed
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmachineinstancesfailed

      - alert: RoompinMachinesLeftOver
        expr: >-
          roompin_machines_orphans > 0
          or (roompin_machines_group_undeletable - roompin_machines_group_unreachable or roompin_machines_group_undeletable) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} machines of {{ $labels.job }} are no longer needed, but still exist."
          description: They cost money until you delete them.
          runbook: docs/alerts.md#roompinmachinesleftover
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmachinesleftover

      - alert: RoompinMachineLost
        expr: increase(roompin_machines_lost_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A machine of {{ $labels.job }} stopped reporting and may still exist.
          description: Without a list script, the autoscaler cannot check whether the machine is gone.
          runbook: docs/alerts.md#roompinmachinelost
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmachinelost

      - alert: RoompinMachineLimitReached
        expr: roompin_machines_existing >= roompin_machines_limit
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The groups of {{ $labels.job }} have reached the limit of machines.
          description: No group can grow.
          runbook: docs/alerts.md#roompinmachinelimitreached
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmachinelimitreached

      - alert: RoompinMachineStateFailing
        expr: roompin_machines_damaged_files > 0 or roompin_machines_state_unwritable == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The state directory of {{ $labels.job }} is damaged or cannot be written.
          description: The affected groups do not scale. Their machines keep running.
          runbook: docs/alerts.md#roompinmachinestatefailing
          runbook_url: https://github.com/roompin/roompin/blob/HEAD/docs/alerts.md#roompinmachinestatefailing
