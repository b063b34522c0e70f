# promtool test rules deploy/prometheus/tests/machines.yaml
rule_files: [../alerts.yaml]
evaluation_interval: 1m
tests:
  - name: RoompinMachinesDown
    interval: 1m
    input_series:
      - {series: 'roompin_machines_limit{job="m", instance="a"}', values: 200x20 stale}
    promql_expr_test:
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinMachinesDown"}', value: 1}]

  - name: RoompinMachinesFailToStart
    interval: 1m
    input_series:
      - {series: 'roompin_machines_group_failed_starts{job="m", instance="a", group="g"}', values: 2x20 3x60}
    promql_expr_test:
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinMachinesFailToStart"}', value: 1}]

  - name: RoompinMachineLaunchesFail
    interval: 1m
    input_series:
      - {series: 'roompin_machines_group_failed_launches{job="m", instance="a", group="g"}', values: 2x20 3x60}
    promql_expr_test:
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinMachineLaunchesFail"}', value: 1}]

  - name: RoompinMachineListFailing
    interval: 1m
    input_series:
      - {series: 'roompin_machines_list_failing{job="m", instance="a", cloud="c"}', values: 1x10 0x10 1x60}
    promql_expr_test:
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinMachineListFailing"}', value: 1}]

  - name: RoompinSidecarsSilent
    interval: 1m
    input_series:
      - {series: 'roompin_machines_group_sidecar_outage{job="m", instance="a", group="g"}', values: 1x5 0x15 1x60}
    promql_expr_test:
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinSidecarsSilent"}', value: 1}]

  - name: RoompinSidecarsUnmatched
    interval: 1m
    input_series:
      - {series: 'roompin_machines_group_unmatched_sidecars{job="m", instance="a", group="g"}', values: 1x5 0x15 1x60}
    promql_expr_test:
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinSidecarsUnmatched"}', value: 1}]

  - name: RoompinMachinesLeftOver
    interval: 1m
    input_series:
      - {series: 'roompin_machines_orphans{job="m", instance="a", cloud="c"}', values: 0x20 1x60}
      - {series: 'roompin_machines_group_undeletable{job="m", instance="a", group="g"}', values: 0x20 2x60}
    promql_expr_test:
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinMachinesLeftOver"}', value: 2}]

  - name: RoompinMachineLost
    interval: 1m
    input_series:
      - {series: 'roompin_machines_lost_total{job="m", instance="a"}', values: 0x20 1x60}
    promql_expr_test:
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinMachineLost"}', value: 1}]

  - name: RoompinMachineLimitReached
    interval: 1m
    input_series:
      - {series: 'roompin_machines_existing{job="m", instance="a"}', values: 199x20 200x60}
      - {series: 'roompin_machines_limit{job="m", instance="a"}', values: 200x81}
    promql_expr_test:
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinMachineLimitReached"}', value: 1}]

  - name: RoompinMachineStateFailing
    interval: 1m
    input_series:
      - {series: 'roompin_machines_damaged_files{job="m", instance="a"}', values: 0x20 1x10 0x50}
      - {series: 'roompin_machines_state_unwritable{job="m", instance="a"}', values: 0x31 1x50}
    promql_expr_test:
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinMachineStateFailing"}', value: 1}]

  - name: RoompinMachinesUnlisted
    interval: 1m
    input_series:
      - {series: 'roompin_machines_group_unlisted{job="m", instance="a", group="g"}', values: 1x5 0x15 1x60}
    promql_expr_test:
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinMachinesUnlisted"}', value: 1}]

  - name: RoompinMachineInstancesFailed
    interval: 1m
    input_series:
      - {series: 'roompin_machines_group_failed{job="m", instance="a", group="g"}', values: 1x5 0x15 1x60}
    promql_expr_test:
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinMachineInstancesFailed"}', value: 1}]

  - name: RoompinMachinesUnreachable
    interval: 1m
    input_series:
      - {series: 'roompin_machines_group_unreachable{job="m", instance="a", group="g"}', values: 3x60 0x10}
      - {series: 'roompin_machines_group_undeletable{job="m", instance="a", group="g"}', values: 3x60 0x10}
    promql_expr_test:
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinMachinesUnreachable"}', value: 1}]
      - {eval_time: 65m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: RoompinBridgesNotJoined
    interval: 1m
    input_series:
      - {series: 'roompin_machines_group_not_joined{job="m", instance="a", group="g"}', values: 1x60 0x10}
    promql_expr_test:
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinBridgesNotJoined"}', value: 1}]
      - {eval_time: 65m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: A machine that is shutting down counts towards the maximum
    interval: 1m
    input_series:
      - {series: 'roompin_controller_group_instances{job="m", shard="g", kind="jvb"}', values: 2x70}
      - {series: 'roompin_controller_group_draining{job="m", shard="g", kind="jvb"}', values: 1x60 0x10}
      - {series: 'roompin_controller_group_max{job="m", shard="g", kind="jvb"}', values: 3x70}
      - {series: 'roompin_controller_group_stress{job="m", shard="g", kind="jvb"}', values: 1.2x70}
    promql_expr_test:
      - eval_time: 55m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinBridgesAtMost"}', value: 1}]
      - {eval_time: 65m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}

  - name: The process is reported as down for as long as it is a target
    interval: 1m
    input_series:
      - {series: 'roompin_machines_limit{job="m"}', values: 200x5 stale}
      - {series: 'up{job="m"}', values: 1x5 0x1500 stale}
    promql_expr_test:
      - eval_time: 25h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="RoompinMachinesDown"}', value: 1}]
      - {eval_time: 26h, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
