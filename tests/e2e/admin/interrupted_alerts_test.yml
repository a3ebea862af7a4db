# For promtool test rules: faults whose metrics have gaps, because of an election, an outage or a pause.
rule_files:
  - ../../../examples/monitoring/alerts.yml
evaluation_interval: 30s
tests:
  - name: an election at 14m30s restarts no wait
    interval: 30s
    input_series:
      - {series: 'assent_voters{job="assent",instance="a"}', values: 2x28 stale}
      - {series: 'assent_voters{job="assent",instance="b"}', values: _x30 2x9}
      - {series: 'assent_ready{job="assent",instance="b"}', values: 1x28 0 1x9}
      - {series: 'assent_ready{job="assent",instance="c"}', values: 0x39}
      - {series: 'assent_agent_ready{job="assent"}', values: 0x39}
      - {series: 'assent_restore_unconfirmed{job="assent",instance="b"}', values: 1x39}
      - {series: 'assent_node_up{job="assent",node="3"}', values: 0x28 stale 0x9}
      - {series: 'assent_node_stalled{job="assent",node="2"}', values: 1x28 stale 1x9}
      - {series: 'assent_resource_up{job="assent",resource="db"}', values: 1x28 stale 1x9}
      - {series: 'assent_resource_agent_state{job="assent",resource="db",agent="a",state="down"}', values: 1x28 stale 1x9}
      - {series: 'assent_resource_agent_state{job="assent",resource="db",agent="b",state="spare"}', values: 1x28 stale 1x9}
      - {series: 'assent_agent_name_clash{job="assent"}', values: 1x28 0 1x9}
      - {series: 'assent_refused_resources{job="assent"}', values: 1x28 0 1x9}
    promql_expr_test:
      - expr: &firing count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="AssentEvenVoters",job="assent"}', value: 1}
          - {labels: '{alertname="AssentNodeNotReady",job="assent"}', value: 1}
          - {labels: '{alertname="AssentAgentNotReady",job="assent"}', value: 1}
          - {labels: '{alertname="AssentRestoreUnconfirmed",job="assent"}', value: 1}
          - {labels: '{alertname="AssentNodeDown",job="assent"}', value: 1}
          - {labels: '{alertname="AssentNodeStalled",job="assent"}', value: 1}
          - {labels: '{alertname="AssentAgentFailed",job="assent"}', value: 1}
          - {labels: '{alertname="AssentOnlySpareAgents",job="assent"}', value: 1}
          - {labels: '{alertname="AssentAgentNameClash",job="assent"}', value: 1}
          - {labels: '{alertname="AssentResourceRefused",job="assent"}', value: 1}

  - name: a scrape every two minutes restarts no wait
    interval: 2m
    input_series:
      - {series: 'assent_ready{job="assent",instance="a"}', values: 1x10}
      - {series: 'assent_ready{job="assent",instance="b"}', values: 0x10}
      - {series: 'assent_agent_ready{job="assent"}', values: 0x10}
      - {series: 'assent_restore_unconfirmed{job="assent",instance="a"}', values: 1x10}
      - {series: 'assent_agent_name_clash{job="assent"}', values: 1x10}
      - {series: 'assent_refused_resources{job="assent"}', values: 1x10}
    promql_expr_test:
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="AssentNodeNotReady",job="assent"}', value: 1}
          - {labels: '{alertname="AssentAgentNotReady",job="assent"}', value: 1}
          - {labels: '{alertname="AssentRestoreUnconfirmed",job="assent"}', value: 1}
          - {labels: '{alertname="AssentAgentNameClash",job="assent"}', value: 1}
          - {labels: '{alertname="AssentResourceRefused",job="assent"}', value: 1}

  - name: a long time without a leader does not prolong a short fault
    interval: 30s
    input_series:
      - {series: 'assent_voters{job="assent"}', values: 3 2 stale}
      - {series: 'assent_node_up{job="assent",node="3"}', values: 1 0 stale}
      - {series: 'assent_ready{job="assent"}', values: 1 1 0x40}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[20m])', eval_time: 20m, exp_samples: []}

  - name: a node exits soon after each start, until it is repaired
    interval: 10s
    input_series:
      - {series: 'assent_ready{job="assent",instance="a"}', values: 1x50}
      - series: assent_node_up{job="assent",node="3"}
        values: &restarts 1 0 0 1 0 0 0 1 0 1 0 0 1 0 0 0 1 0 0 1 0 1 0 0 0 1 0 0 1 0 0 1x19
      - {series: 'up{job="assent",instance="c"}', values: *restarts}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="AssentNodeDown",job="assent"}', value: 1}
          - {labels: '{alertname="AssentScrapeFails",job="assent"}', value: 1}
      - {expr: *firing, eval_time: 6m30s, exp_samples: []}

  - name: three short restarts raise no alert
    interval: 10s
    input_series:
      - {series: 'assent_ready{job="assent",instance="a"}', values: 1x50}
      - {series: 'assent_node_up{job="assent",node="3"}', values: &thrice 1 0 1x3 0 1x3 0 0 1x37}
      - {series: 'up{job="assent",instance="c"}', values: *thrice}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[8m])', eval_time: 8m, exp_samples: []}

  - name: refusals every five minutes
    interval: 1m
    input_series:
      - {series: 'assent_key_refused{job="assent",instance="a"}', values: 1 0x8 1 0x8 1 0x20}
      - {series: 'assent_key_refused{job="assent",instance="b"}', values: 0x4 1 0x8 1 0x25}
      - {series: 'assent_limit_reached{job="assent"}', values: 1 0x3 1 0x3 1 0x3 1 0x3 1 0x20}
      - {series: 'assent_other_group_messages_total{job="assent"}', values: 0 1x4 2x4 3x4 4x4 5x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="AssentKeyRefused",job="assent"}', value: 1}
          - {labels: '{alertname="AssentLimitReached",job="assent"}', value: 1}
          - {labels: '{alertname="AssentOtherGroup",job="assent"}', value: 1}
      - {expr: *firing, eval_time: 30m, exp_samples: []}

  - name: constant refusals need only five minutes
    interval: 1m
    input_series:
      - {series: 'assent_key_refused{job="assent"}', values: 1x9}
      - {series: 'assent_limit_reached{job="assent"}', values: 1x9}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="AssentKeyRefused",job="assent"}', value: 1}
          - {labels: '{alertname="AssentLimitReached",job="assent"}', value: 1}

  - name: two refusals, or a burst of four minutes, fire nothing
    interval: 1m
    input_series:
      - {series: 'assent_key_refused{job="assent"}', values: 1 0x3 1 0x30}
      - {series: 'assent_limit_reached{job="assent"}', values: 1x3 0x30}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[30m])', eval_time: 30m, exp_samples: []}

  - name: the group returns with another id after three hours
    interval: 5m
    input_series:
      - {series: 'assent_ready{job="assent-other"}', values: 1x320}
      - {series: 'assent_node_info{job="assent",group_id="a0"}', values: 1 stale}
      - {series: 'assent_node_info{job="assent",group_id="b0"}', values: _x36 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 3h5m
        exp_samples:
          - {labels: '{alertname="AssentGroupChanged",job="assent"}', value: 1}
      - {expr: *firing, eval_time: 4h5m, exp_samples: []}

  - name: the same id returns under another number, and a node joins after a long wait
    interval: 5m
    input_series:
      - {series: 'assent_ready{job="assent-other"}', values: 1x320}
      - {series: 'assent_node_info{job="assent",instance="a",node="1",group_id="a0"}', values: 1 stale}
      - {series: 'assent_node_info{job="assent",instance="a",node="4",group_id="a0"}', values: _x36 1x20}
      - {series: 'assent_node_info{job="assent",instance="b",group_id="00"}', values: 1x35 stale}
      - {series: 'assent_node_info{job="assent",instance="b",group_id="a0"}', values: _x36 1x20}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[4h])', eval_time: 4h, exp_samples: []}

  - name: all targets vanish, and return
    interval: 1m
    input_series:
      - {series: 'up{job="assent"}', values: 1x4 stale _x14 1x5}
      - {series: 'assent_ready{job="assent"}', values: 1x4 stale _x14 1x5}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[9m])', eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="AssentTargetsMissing",job="assent"}', value: 1}
      - {expr: *firing, eval_time: 21m, exp_samples: []}

  - name: the targets of one of two groups vanish
    interval: 1m
    input_series:
      - {series: 'up{job="assent"}', values: 1x4 stale _x14 1x5}
      - {series: 'assent_ready{job="assent"}', values: 1x4 stale _x14 1x5}
      - {series: 'up{job="assent-other"}', values: 1x25}
      - {series: 'assent_ready{job="assent-other"}', values: 1x25}
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="AssentTargetsMissing",job="assent"}', value: 1}

  - name: no group was ever scraped
    interval: 1m
    input_series:
      - {series: 'up{job="unrelated"}', values: 1x9}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="AssentTargetsMissing"}', value: 1}

  - name: only coordinators are scraped from 5m on
    interval: 1m
    input_series:
      - {series: 'up{job="assent",instance="a"}', values: 1x20}
      - {series: 'assent_ready{job="assent",instance="a"}', values: 1x20}
      - {series: 'up{job="assent",instance="agent"}', values: 1x4 stale}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[20m])', eval_time: 20m, exp_samples: []}

  - name: the only job has another name
    interval: 1m
    input_series:
      - {series: 'up{job="pods"}', values: 1x20}
      - {series: 'assent_ready{job="pods"}', values: 1x20}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[20m])', eval_time: 20m, exp_samples: []}
