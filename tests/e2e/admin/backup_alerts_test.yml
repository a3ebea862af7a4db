# For promtool test rules. The clock starts at 0, so -165600 is a backup that is two days old at 2h.
rule_files:
  - ../../../examples/monitoring/alerts.yml
evaluation_interval: 1m
tests:
  - name: the backup of one node fails from 5m to 9m
    interval: 1m
    input_series:
      - {series: 'assent_backup_failing{job="assent",instance="a"}', values: 0x4 1x4 0x5}
      - {series: 'assent_backup_failing{job="assent",instance="b"}', values: 0x15}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 4m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="AssentBackupFailing",severity="warning",job="assent",instance="a"}', value: 1}]
      - {expr: ALERTS, eval_time: 10m, exp_samples: []}

  - name: the backup of one node grows old, until it takes a new one at 4h
    interval: 1m
    input_series:
      - {series: 'assent_backup_time_seconds{job="assent",instance="a"}', values: -165600x239 14400x60}
      - {series: 'assent_backup_time_seconds{job="assent",instance="b"}', values: 1x300}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 119m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 170m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 190m
        exp_samples: [{labels: '{alertname="AssentBackupOld",severity="warning",job="assent",instance="a"}', value: 1}]
      - {expr: ALERTS, eval_time: 242m, exp_samples: []}
