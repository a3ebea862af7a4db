# For promtool test rules. Each state appears at 2m for a moment, which must fire nothing. It then lasts from 20m to 40m.
rule_files:
  - ../../../examples/monitoring/alerts.yml
evaluation_interval: 10s
tests:
  - name: AssentServerLacksCommits
    interval: 10s
    input_series:
      - {series: 'assent_resource_lacks_commits{job="assent",resource="db"}', values: 0x11 1x1 0x105 1x119 0x60}
    promql_expr_test:
      - &quiet_before {expr: 'count_over_time(ALERTS{alertstate="firing"}[20m])', eval_time: 20m, exp_samples: []}
      - expr: &firing sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentServerLacksCommits",severity="critical",job="assent",resource="db"}', value: 1}]
      - &quiet_after {expr: ALERTS, eval_time: 46m, exp_samples: []}

  - name: AssentWitnessStalled
    interval: 10s
    input_series:
      - {series: 'assent_resource_witness_stalled{job="assent",resource="db"}', values: 0x11 1x1 0x105 1x119 0x60}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentWitnessStalled",severity="warning",job="assent",resource="db"}', value: 1}]
      - *quiet_after

  - name: AssentLogStalled
    interval: 10s
    input_series:
      - {series: 'assent_log_stalled{job="assent"}', values: 0x11 1x1 0x105 1x119 0x60}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentLogStalled",severity="critical",job="assent"}', value: 1}]
      - *quiet_after

  - name: AssentNodeStalled
    interval: 10s
    input_series:
      - {series: 'assent_node_stalled{job="assent",node="3"}', values: 0x11 1x7 0x99 1x119 0x60}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentNodeStalled",severity="warning",job="assent",node="3"}', value: 1}]
      - *quiet_after

  - name: AssentNodeNotReady
    interval: 10s
    input_series:
      - {series: 'assent_ready{job="assent",instance="b"}', values: 1x11 0x7 1x99 0x119 1x60}
      - {series: 'assent_ready{job="assent"}', values: 1x300}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentNodeNotReady",severity="warning",job="assent",instance="b"}', value: 1}]
      - *quiet_after

  - name: AssentEvenVoters
    interval: 10s
    input_series:
      - {series: 'assent_voters{job="assent"}', values: 3x11 2x7 3x99 2x119 3x60}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentEvenVoters",severity="warning",job="assent"}', value: 1}]
      - *quiet_after

  - name: AssentAgentNotReady
    interval: 10s
    input_series:
      - {series: 'assent_agent_ready{job="assent",instance="b"}', values: 1x11 0x7 1x99 0x119 1x60}
      - {series: 'assent_ready{job="assent"}', values: 1x300}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentAgentNotReady",severity="warning",job="assent",instance="b"}', value: 1}]
      - *quiet_after

  - name: AssentAgentNameClash
    interval: 10s
    input_series:
      - {series: 'assent_agent_name_clash{job="assent"}', values: 0x11 1x7 0x99 1x119 0x60}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentAgentNameClash",severity="warning",job="assent"}', value: 1}]
      - *quiet_after

  - name: AssentResourceRefused
    interval: 10s
    input_series:
      - {series: 'assent_refused_resources{job="assent"}', values: 0x11 1x7 0x99 1x119 0x60}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentResourceRefused",severity="warning",job="assent"}', value: 1}]
      - *quiet_after

  - name: AssentKeyRefused
    interval: 10s
    input_series:
      - {series: 'assent_key_refused{job="assent"}', values: 0x11 1x7 0x99 1x119 0x60}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentKeyRefused",severity="warning",job="assent"}', value: 1}]
      - *quiet_after

  - name: AssentLimitReached
    interval: 10s
    input_series:
      - {series: 'assent_limit_reached{job="assent"}', values: 0x11 1x7 0x99 1x119 0x60}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentLimitReached",severity="warning",job="assent"}', value: 1}]
      - *quiet_after

  - name: AssentOtherGroup
    interval: 10s
    input_series:
      - {series: 'assent_other_group_messages_total{job="assent"}', values: 0x11 1x107 2+1x119 121x60}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentOtherGroup",severity="warning",job="assent"}', value: 1}]
      - *quiet_after

  - name: AssentOldImage
    interval: 10s
    input_series:
      - {series: 'assent_old_image{job="assent"}', values: 0x120 1x118 0x60}
      - {series: 'assent_ready{job="assent"}', values: 1x300}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 21m
        exp_samples: [{labels: '{alertname="AssentOldImage",severity="critical",job="assent"}', value: 1}]
      - *quiet_after

  - name: AssentRestoreUnconfirmed
    interval: 10s
    input_series:
      - {series: 'assent_restore_unconfirmed{job="assent"}', values: 0x11 1x7 0x99 1x119 0x60}
      - {series: 'assent_ready{job="assent"}', values: 1x300}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentRestoreUnconfirmed",severity="warning",job="assent"}', value: 1}]
      - *quiet_after

  - name: AssentGroupChanged ignores a node that waits to join
    interval: 1m
    input_series:
      - {series: 'assent_node_info{job="assent",group_id="0000000000000000"}', values: 1x2 stale}
      - {series: 'assent_node_info{job="assent",group_id="00000000000000a0"}', values: _x3 1x17 stale}
      - {series: 'assent_node_info{job="assent",group_id="00000000000000b0"}', values: _x21 1x70}
      - {series: 'assent_node_info{job="assent",instance="second_group",group_id="00000000000000c0"}', values: 1x90}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 36m
        exp_samples: [{labels: '{alertname="AssentGroupChanged",severity="critical",job="assent"}', value: 1}]
      - {expr: ALERTS, eval_time: 85m, exp_samples: []}
