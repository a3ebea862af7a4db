# Scrapes one Assent group and loads its alert rules. See docs/operations/monitoring.md.
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files:
  - alerts.yml

scrape_configs:
  # One job for each group, with all its coordinators and agents. The job's name must begin with "assent".
  - job_name: assent
    authorization:
      credentials_file: /etc/prometheus/assent.token # a copy of the daemons' http_token_file
    static_configs:
      # If you write host names instead of addresses, list them in each daemon's http_hosts.
      - targets: ["192.0.2.1:7480", "192.0.2.2:7480", "192.0.2.3:7480"] # txcoordd
      - targets: ["192.0.2.11:7580", "192.0.2.12:7580"] # txagentd
