# Alert rules for Prometheus. They expect one job for each group, whose name begins with "assent"; see prometheus.yml.
# Most rules drop the label `instance`, so that an alert keeps its identity when another node leads.
groups:
  - name: assent
    rules:
      # An election interrupts the leader's metrics, which would restart an alert's wait. So alerts that wait for two
      # minutes or more keep their state while this series exists, or look back a minute. They also read the present
      # value, because that minute can be empty if scrapes are rare.
      - record: assent:electing
        expr: count by (job) (max_over_time(assent_voters[1m])) unless on (job) assent_voters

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
        # The second part finds a node that keeps restarting, and is heard for a moment after each start.
        expr: >-
          max by (job, node) (assent_node_up) == 0
          or max by (job, node) (min_over_time(assent_node_up[1m]) == 0 and resets(assent_node_up[5m]) > 2)
          or max by (job, node) (ALERTS{alertname="AssentNodeDown"}) and on (job) assent:electing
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
        expr: max by (job) (assent_suspect_transactions and assent_ready == 1) > 0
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
            then resumes by itself. The agents of a broker are the applications that use it.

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
            Start its txagentd or service, or for a broker an application that uses it. If that runs, "txadmin doctor"
            says why it is refused. If the resource is retired, run "txadmin resource remove {{ $labels.resource }}".

      - alert: AssentAgentFailed
        expr: >-
          max by (job, resource, agent) (assent_resource_agent_state{state=~"down|silent"})
          and on (job, resource) assent_resource_up == 1
          or max by (job, resource, agent) (ALERTS{alertname="AssentAgentFailed"}) and on (job) assent:electing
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
          or max by (job, resource) (ALERTS{alertname="AssentOnlySpareAgents"}) and on (job) assent:electing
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

      - alert: AssentReplicasUnsafe
        expr: max by (job, resource) (assent_replicas_unsafe) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A failover of {{ $labels.resource }} could lose its part of committed transactions
          description: >-
            Run txadmin doctor, which names the server's setting. If you never promote a replica, add
            never_promoted=all to the resource's settings.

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
        # The second part finds a daemon that keeps restarting.
        expr: >-
          up{job=~"assent.*"} == 0
          or min_over_time(up{job=~"assent.*"}[1m]) == 0 and resets(up{job=~"assent.*"}[5m]) > 2
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}
          description: >-
            Check that the daemon runs. On the targets page of Prometheus, 401 means a wrong token, and 421 a name
            that is missing in http_hosts.

      - alert: AssentTargetsMissing
        expr: >-
          count by (job) (max_over_time(up{job=~"assent.*"}[1d])) unless on (job) up{job=~"assent.*"}
          or on () absent(up{job=~"assent.*"}) and absent({__name__=~"assent_.+"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Prometheus has no targets for {{ or $labels.job "Assent" }}, so no other alert can fire
          description: >-
            Check that the daemons exist, and that the scrape configuration finds them. If you have retired or renamed
            the job, silence this alert for a day.

      - alert: AssentServerLacksCommits
        expr: max by (job, resource) (assent_resource_lacks_commits) == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: The server of {{ $labels.resource }} may lack commits, so the databases may disagree
          description: >-
            Stop the applications, run "txadmin doctor", and follow operations/restored-database.md in the manual.

      - alert: AssentLogStalled
        expr: max by (job) (assent_log_stalled) == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: No majority of {{ $labels.job }} stores log entries, so it cannot commit
          description: >-
            "txadmin node list" names the stalled nodes. Check their disks, and start any node that is down.

      - alert: AssentGroupChanged
        # The second part finds a new id after an outage of up to a week.
        expr: >-
          max by (job) (count by (job, instance) (count by (job, instance, group_id) (
          max_over_time(assent_node_info{group_id!~"0+"}[1h])))) > 1
          or count by (job) (assent_node_info{group_id!~"0+"}
          and on (job, instance) max_over_time(assent_node_info{group_id!~"0+"}[7d] offset 1h)
          unless on (job, instance, group_id) max_over_time(assent_node_info[7d] offset 1h))
        labels:
          severity: critical
        annotations:
          summary: The group id of {{ $labels.job }} has changed, so a coordinator may have lost its data
          description: >-
            Mount its disk or restore a backup. This alert ends an hour after the change, even if nobody acts.

      - alert: AssentNodeStalled
        expr: >-
          max by (job, node) (assent_node_stalled) == 1
          or max by (job, node) (ALERTS{alertname="AssentNodeStalled"}) and on (job) assent:electing
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.job }} answers, but stores no log entries
          description: >-
            Check its disk, its kernel's log and its connection to the leader. Replace it if that fails.

      - alert: AssentNodeNotReady
        expr: assent_ready == 0 and on (job) (max_over_time(assent_ready[1m]) or assent_ready) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Coordinator {{ $labels.instance }} runs, but takes no part in its group
          description: >-
            Its /readyz gives the reason. Add it to the group, or stop it if you have removed it.

      - alert: AssentEvenVoters
        expr: >-
          max by (job) (assent_voters) % 2 == 0
          or max by (job) (ALERTS{alertname="AssentEvenVoters"}) and on (job) assent:electing
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Group {{ $labels.job }} has an even number of voters
          description: >-
            It survives no more failures than with one node less. Add the missing node with "txadmin node add".

      - alert: AssentAgentNotReady
        expr: assent_agent_ready == 0 and on (job) (max_over_time(assent_ready[1m]) or assent_ready) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The leader does not serve agent {{ $labels.instance }}
          description: >-
            Look for event=coordinator in its log. Check its key, and that it reaches every coordinator.

      - alert: AssentAgentNameClash
        expr: max by (job) (max_over_time(assent_agent_name_clash[1m]) or assent_agent_name_clash) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Two agents of {{ $labels.job }} use the same name, so one gets no work
          description: >-
            "txadmin doctor" shows the name. Give each agent its own, and restart them.

      - alert: AssentResourceRefused
        expr: max by (job) (max_over_time(assent_refused_resources[1m]) or assent_refused_resources) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: An agent of {{ $labels.job }} offers a resource that it may not serve
          description: >-
            "txadmin doctor" names it. Declare it, add it to the key of the agent, or take it out of its settings.

      - alert: AssentKeyRefused
        # The metric lasts only a minute, so also look for refusals in three periods in a row.
        expr: >-
          max by (job) (assent_key_refused) == 1
          or max by (job) (max_over_time(assent_key_refused[5m])) == 1
          and max by (job) (max_over_time(assent_key_refused[5m] offset 5m)) == 1
          and max by (job) (max_over_time(assent_key_refused[5m] offset 10m)) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Group {{ $labels.job }} keeps refusing the key of a program
          description: >-
            Run "txadmin doctor" against each node, and read "locked out". Add the key, or stop the program.

      - alert: AssentLimitReached
        # The metric lasts only a minute, so also look for refusals in three periods in a row.
        expr: >-
          max by (job) (assent_limit_reached) == 1
          or max by (job) (max_over_time(assent_limit_reached[5m])) == 1
          and max by (job) (max_over_time(assent_limit_reached[5m] offset 5m)) == 1
          and max by (job) (max_over_time(assent_limit_reached[5m] offset 10m)) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Group {{ $labels.job }} keeps refusing work because of a limit
          description: >-
            "txadmin doctor" names the limit. Find out with "txadmin sessions" who uses so much, before you raise it.

      - alert: AssentOtherGroup
        expr: sum by (job) (increase(assent_other_group_messages_total[6m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Programs keep asking {{ $labels.job }} about transactions of another group
          description: >-
            If the coordinator has lost its data, bring that back. Otherwise give those programs the addresses of
            their own coordinators.

      - alert: AssentOldImage
        expr: max by (job) (assent_old_image and assent_ready == 1) == 1
        labels:
          severity: critical
        annotations:
          summary: Group {{ $labels.job }} has started from an old image, and lacks later decisions
          description: >-
            Prepared transactions keep their locks until you decide them. Run "txadmin doctor".

      - alert: AssentWitnessStalled
        expr: max by (job, resource) (assent_resource_witness_stalled) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The witness count in {{ $labels.resource }} no longer follows its commits
          description: >-
            This database would not notice if the whole group started from an old image. "txadmin doctor" shows the
            server's error and the remedy.

      - alert: AssentRestoreUnconfirmed
        expr: max by (job) (assent_restore_unconfirmed and (max_over_time(assent_ready[1m]) or assent_ready) == 1) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Group {{ $labels.job }} was restored, and nobody has confirmed that the original is gone
          description: >-
            If the original group is gone for good, run "txadmin confirm-restore".

      - alert: AssentCertificateExpiring
        expr: assent_tls_certificate_expiry_time_seconds - time() > 0 < 30 * 86400
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The TLS certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: >-
            Replace the files that its settings tls_cert and tls_key name. The daemon needs no restart.

      - alert: AssentCertificateExpired
        expr: assent_tls_certificate_expiry_time_seconds - time() <= 0
        labels:
          severity: critical
        annotations:
          summary: The TLS certificate of {{ $labels.instance }} has expired, so its new connections fail
          description: >-
            Replace the files that its settings tls_cert and tls_key name. The daemon needs no restart.

      - alert: AssentBackupFailing
        expr: assent_backup_failing == 1
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot take its daily backup"
          description: >-
            "txadmin doctor" names the cause. The node tries again at least once a minute.

      - alert: AssentBackupOld
        expr: time() - assent_backup_time_seconds > 2 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The newest backup of {{ $labels.instance }} is {{ $value | humanizeDuration }} old
          description: >-
            Run "txadmin doctor". A node takes no backup while it knows no leader, or has not caught up with it.
