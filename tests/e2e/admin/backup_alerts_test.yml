# For promtool test rules. The clock starts at 0, so -165600 is a backup that is two days old at 2h.
rule_files:
  - ../../../examples/monitoring/alerts.yml
evaluation_interval: 1m
tests:
  - name: the backups of all nodes grow old, and one node takes a new one at 4h
    interval: 1m
    input_series:
      - {series: 'assent_backup_time_seconds{job="assent",instance="a"}', values: -165600x300}
      - {series: 'assent_backup_time_seconds{job="assent",instance="b"}', values: -900000x239 14400x60}
      - {series: 'assent_backup_time_seconds{job="assent-other",instance="c"}', values: 1x300}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 119m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 170m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 190m
        exp_samples: [{labels: '{alertname="AssentBackupOld",severity="warning",job="assent"}', value: 1}]
      - {expr: ALERTS, eval_time: 242m, exp_samples: []}

  - name: no node reports a backup
    interval: 1h
    input_series:
      - {series: 'assent_term{job="assent",instance="a"}', values: 1x60}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="AssentBackupOld"}', eval_time: 50h, exp_samples: []}
