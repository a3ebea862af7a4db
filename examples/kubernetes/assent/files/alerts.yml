# Alert rules for Prometheus. They expect one job for each group, whose name begins with "assent"; see prometheus.yml.
# Most rules drop the label `instance`, so that an alert keeps its identity when another node leads.
groups:
  - name: assent
    rules:
      - alert: AssentNoLeader
        expr: count by (job) (up{job=~"assent.*"}) unless max by (job) (assent_ready) == 1
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: Group {{ $labels.job }} has no leader, so it cannot commit
          description: >-
            Start a majority of the coordinators, and check the network between them. "txadmin doctor" names the
            missing nodes. Do not finish prepared branches by hand.

      - alert: AssentNodeDown
        expr: max by (job, node) (assent_node_up) == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The leader of {{ $labels.job }} does not hear node {{ $labels.node }}
          description: >-
            Find its address with "txadmin node list", and read "journalctl -u txcoordd" there. Restart or replace
            it before another node fails.

      - alert: AssentBranchInDoubt
        expr: max by (job, resource) (assent_in_doubt_oldest_seconds) > 60
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: A branch in {{ $labels.resource }} has been in doubt for over a minute, and holds its locks
          description: >-
            Find it with "txadmin transactions". "txadmin show ID" says whom it blocks and what it waits for.

      - alert: AssentHeuristicOutcome
        # Coordinators before 0.3.0 have only the second metric, which also counts harmless outcomes.
        expr: >-
          max by (job) ((assent_suspect_transactions or assent_heuristic_transactions) and assent_ready == 1) > 0
        labels:
          severity: critical
        annotations:
          summary: Group {{ $labels.job }} has a heuristic outcome, so its databases may disagree
          description: >-
            Find it with "txadmin transactions", and read "txadmin show ID". Check and repair the data, then run
            "txadmin forget ID".

      - alert: AssentResourceDown
        expr: >-
          max by (job, resource) (assent_resource_up) == 0
          and max by (job, resource) (assent_resource_agents) > 0
          unless on (job, resource) assent_resource_drained == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The agent cannot reach {{ $labels.resource }}
          description: >-
            Read the error in "txadmin resources". Start the database, or correct the login of the agent. Recovery
            then resumes by itself.

      - alert: AssentAgentMissing
        expr: >-
          max by (job, resource) (assent_resource_agents) == 0
          unless on (job, resource) assent_resource_drained == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: No agent serves {{ $labels.resource }}, so nobody recovers its branches
          description: >-
            Start its txagentd or service. If that runs, "txadmin doctor" says why it is refused. If the resource is
            retired, run "txadmin resource remove {{ $labels.resource }}".

      - alert: AssentAgentFailed
        expr: >-
          max by (job, resource, agent) (assent_resource_agent_state{state=~"down|silent"})
          and on (job, resource) assent_resource_up == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Agent {{ $labels.agent }} does not serve {{ $labels.resource }}, which is still up
          description: >-
            "txadmin resources" says whether it is silent or cannot reach the database. Start it, or correct its
            connection, before another agent fails.

      - alert: AssentOnlySpareAgents
        expr: >-
          max by (job, resource) (assent_resource_agent_state{state="spare"})
          unless on (job, resource) assent_resource_agent_state{state="serving"}
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: All healthy agents of {{ $labels.resource }} have weight 0, so remote branches are refused
          description: >-
            Start the agent that should do the work, or give one a weight of 1 or more and restart it.

      - alert: AssentPreparedSlotsLow
        expr: min by (job, resource) (assent_prepared_free_slots / clamp_min(assent_prepared_max_slots, 1)) < 0.2
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The server of {{ $labels.resource }} has less than 20% of its prepared-transaction slots free
          description: >-
            Look for old rows in pg_prepared_xacts. If there are none, raise max_prepared_transactions, on standbys
            first, and restart the server.

      - alert: AssentDiskNearlyFull
        expr: >-
          assent_disk_free_bytes < 0.1 * assent_disk_size_bytes
          or assent_disk_free_bytes < 4 * assent_log_size_bytes
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The disk of coordinator {{ $labels.instance }} is nearly full
          description: >-
            Free space in the file system of its data_dir, or enlarge it. A coordinator that cannot write stops.
            Never delete files in data_dir.

      - alert: AssentScrapeFails
        expr: up{job=~"assent.*"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}
          description: >-
            Check that the daemon runs. On the targets page of Prometheus, 401 means a wrong token, and 421 a name
            that is missing in http_hosts.
