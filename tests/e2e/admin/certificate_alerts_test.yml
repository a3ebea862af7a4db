# For promtool test rules. The clock starts at 0, so each value is the time that the certificate has left then.
rule_files:
  - ../../../examples/monitoring/alerts.yml
evaluation_interval: 1m
tests:
  - name: a certificate enters its last 30 days at 1h, and is renewed at 2h
    interval: 1m
    input_series:
      - {series: 'assent_tls_certificate_expiry_time_seconds{job="assent",instance="a"}', values: 2595600x119 9000000x60}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 59m, exp_samples: []}
      - expr: &firing sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples: [{labels: '{alertname="AssentCertificateExpiring",severity="warning",job="assent",instance="a"}', value: 1}]
      - &quiet_after {expr: ALERTS, eval_time: 122m, exp_samples: []}

  - name: a certificate expires at 1h, and is renewed at 2h
    interval: 1m
    input_series:
      - {series: 'assent_tls_certificate_expiry_time_seconds{job="assent",instance="a"}', values: 3600x119 9000000x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 61m
        exp_samples: [{labels: '{alertname="AssentCertificateExpired",severity="critical",job="assent",instance="a"}', value: 1}]
      - *quiet_after
