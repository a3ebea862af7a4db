# For promtool test rules. In each case the fault lasts from 1m to 4m, and must fire exactly one alert.
rule_files:
  - ../../../examples/monitoring/alerts.yml
evaluation_interval: 10s
tests:
  - name: no node is ready
    interval: 10s
    input_series:
      - {series: 'up{job="assent"}', values: 1x29}
      - {series: 'assent_ready{job="assent"}', values: 1x5 0x17 1x5}
      - {series: 'assent_ready{job="assent-other"}', values: 1x29}
    promql_expr_test:
      - &quiet_before {expr: ALERTS, eval_time: 50s, exp_samples: []}
      - expr: &firing sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentNoLeader",severity="critical",job="assent"}', value: 1}]
      - &quiet_after {expr: ALERTS, eval_time: 4m10s, exp_samples: []}

  - name: all coordinators are gone, and an agent still answers
    interval: 10s
    input_series:
      - {series: 'up{job="assent"}', values: 1x29}
      - {series: 'assent_ready{job="assent"}', values: 1x5 stale _x17 1x5}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentNoLeader",severity="critical",job="assent"}', value: 1}]
      - *quiet_after

  - name: a node stays down while the leader changes
    interval: 10s
    input_series:
      - {series: 'assent_node_up{job="assent",node="3",instance="a"}', values: 1x5 0x8 stale}
      - {series: 'assent_node_up{job="assent",node="3",instance="b"}', values: _x15 0x8 1x5}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentNodeDown",severity="warning",job="assent",node="3"}', value: 1}]
      - *quiet_after

  - name: a branch grows old
    interval: 10s
    input_series:
      - {series: 'assent_in_doubt_oldest_seconds{job="assent",resource="db"}', values: 10+10x23 0x5}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentBranchInDoubt",severity="critical",job="assent",resource="db"}', value: 1}]
      - *quiet_after

  - name: a heuristic outcome is forgotten while a node is cut off
    interval: 10s
    input_series:
      - {series: 'assent_suspect_transactions{job="assent",instance="a"}', values: 0x5 1x17 0x5}
      - {series: 'assent_ready{job="assent",instance="a"}', values: 1x29}
      - {series: 'assent_suspect_transactions{job="assent",instance="b"}', values: 0x5 1x23}
      - {series: 'assent_ready{job="assent",instance="b"}', values: 1x9 0x19}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentHeuristicOutcome",severity="critical",job="assent"}', value: 1}]
      - {expr: *firing, eval_time: 4m10s, exp_samples: []}

  - name: one group has a suspect transaction, and another only the record of a clean abort
    interval: 10s
    input_series:
      - {series: 'assent_heuristic_transactions{job="assent",instance="a"}', values: 1x29}
      - {series: 'assent_suspect_transactions{job="assent",instance="a"}', values: 0x5 1x17 0x5}
      - {series: 'assent_ready{job="assent",instance="a"}', values: 1x29}
      - {series: 'assent_heuristic_transactions{job="other",instance="b"}', values: 1x29}
      - {series: 'assent_suspect_transactions{job="other",instance="b"}', values: 0x29}
      - {series: 'assent_ready{job="other",instance="b"}', values: 1x29}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentHeuristicOutcome",severity="critical",job="assent"}', value: 1}]
      - *quiet_after

  - name: a database is down, and another only restarts
    interval: 10s
    input_series:
      - {series: 'assent_resource_up{job="assent",resource="db"}', values: 1x5 0x17 1x5}
      - {series: 'assent_resource_agents{job="assent",resource="db"}', values: 1x29}
      - {series: 'assent_resource_agent_state{job="assent",resource="db",agent="a",state="down"}', values: _x6 1x17 stale}
      - {series: 'assent_resource_up{job="assent",resource="other"}', values: 1x19 0x3 1x5}
      - {series: 'assent_resource_agents{job="assent",resource="other"}', values: 1x29}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentResourceDown",severity="critical",job="assent",resource="db"}', value: 1}]
      - *quiet_after

  - name: drained resources raise no alarm, with or without an agent
    interval: 10s
    input_series:
      - {series: 'assent_resource_up{job="assent",resource="db"}', values: 0x29}
      - {series: 'assent_resource_drained{job="assent",resource="db"}', values: 1x29}
      - {series: 'assent_resource_agents{job="assent",resource="db"}', values: 1x29}
      - {series: 'assent_resource_up{job="assent",resource="other"}', values: 0x29}
      - {series: 'assent_resource_drained{job="assent",resource="other"}', values: 1x29}
      - {series: 'assent_resource_agents{job="assent",resource="other"}', values: 0x29}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m50s, exp_samples: []}

  - name: a missing agent does not blame the database
    interval: 10s
    input_series:
      - {series: 'assent_resource_up{job="assent",resource="db"}', values: 1x5 0x17 1x5}
      - {series: 'assent_resource_agents{job="assent",resource="db"}', values: 1x5 0x17 1x5}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentAgentMissing",severity="critical",job="assent",resource="db"}', value: 1}]
      - *quiet_after

  - name: one of three agents loses its database, and then dies
    interval: 10s
    input_series:
      - {series: 'assent_resource_up{job="assent",resource="db"}', values: 1x29}
      - {series: 'assent_resource_agent_state{job="assent",resource="db",agent="a",state="down"}', values: _x6 1x8 stale}
      - {series: 'assent_resource_agent_state{job="assent",resource="db",agent="a",state="silent"}', values: _x15 1x8 stale}
      - {series: 'assent_resource_agent_state{job="assent",resource="db",agent="b",state="serving"}', values: 1x29}
      - {series: 'assent_resource_agent_state{job="assent",resource="db",agent="c",state="spare"}', values: 1x29}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentAgentFailed",severity="warning",job="assent",resource="db",agent="a"}', value: 1}]
      - *quiet_after

  - name: one resource has only spare agents, and another has one beside a working agent
    interval: 10s
    input_series:
      - {series: 'assent_resource_agent_state{job="assent",resource="db",agent="a",state="serving"}', values: 1x5 stale _x17 1x5}
      - {series: 'assent_resource_agent_state{job="assent",resource="db",agent="b",state="spare"}', values: 1x29}
      - {series: 'assent_resource_agent_state{job="assent",resource="other",agent="b",state="spare"}', values: 1x29}
      - {series: 'assent_resource_agent_state{job="assent",resource="other",agent="c",state="serving"}', values: 1x29}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentOnlySpareAgents",severity="warning",job="assent",resource="db"}', value: 1}]
      - *quiet_after

  - name: slots run out
    interval: 10s
    input_series:
      - {series: 'assent_prepared_free_slots{job="assent",resource="db"}', values: 40x5 39x17 40x5}
      - {series: 'assent_prepared_max_slots{job="assent",resource="db"}', values: 200x29}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentPreparedSlotsLow",severity="warning",job="assent",resource="db"}', value: 1}]
      - *quiet_after

  - name: a server has no slots at all
    interval: 10s
    input_series:
      - {series: 'assent_prepared_free_slots{job="assent",resource="db"}', values: 200x5 0x17 200x5}
      - {series: 'assent_prepared_max_slots{job="assent",resource="db"}', values: 200x5 0x17 200x5}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentPreparedSlotsLow",severity="warning",job="assent",resource="db"}', value: 1}]
      - *quiet_after

  - name: an asynchronous replica connects
    interval: 10s
    input_series:
      - {series: 'assent_replicas_unsafe{job="assent",resource="db"}', values: 0x5 1x17 0x5}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentReplicasUnsafe",severity="warning",job="assent",resource="db"}', value: 1}]
      - *quiet_after

  - name: a disk fills
    interval: 10s
    input_series:
      - {series: 'assent_disk_free_bytes{job="assent"}', values: 101x5 99x17 101x5}
      - {series: 'assent_disk_size_bytes{job="assent"}', values: 1000x29}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentDiskNearlyFull",severity="warning",job="assent"}', value: 1}]
      - *quiet_after

  - name: the log outgrows a small disk
    interval: 10s
    input_series:
      - {series: 'assent_disk_free_bytes{job="assent"}', values: 400x29}
      - {series: 'assent_log_size_bytes{job="assent"}', values: 100x5 101x17 100x5}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentDiskNearlyFull",severity="warning",job="assent"}', value: 1}]
      - *quiet_after

  - name: one daemon does not answer
    interval: 10s
    input_series:
      - {series: 'up{job="assent",instance="b"}', values: 1x5 0x17 1x5}
      - {series: 'up{job="unrelated"}', values: 0x29}
      - {series: 'assent_ready{job="assent"}', values: 1x29}
    promql_expr_test:
      - *quiet_before
      - expr: *firing
        eval_time: 3m50s
        exp_samples: [{labels: '{alertname="AssentScrapeFails",severity="warning",job="assent",instance="b"}', value: 1}]
      - *quiet_after
