# Values that the playbook derives. Your own belong in the inventory.
# A variable here or in a task hides the inventory's variable of the same name, so choose names that no inventory would.

# Sends each task through the connection, so that no secret passes through a module's temporary file.
ansible_pipelining: true

# The variables that you may set. The last two are for restore.yml.
assent_known_variables: [assent_packages, assent_folders, assent_applications, assent_databases, assent_files,
                         assent_witness, assent_run_scripts, assent_tls, assent_metrics_token, assent_app_key_owner,
                         assent_lost, assent_backup]

assent_machines: "{{ groups['assent'] }}"
assent_absent: >-
  {{ assent_databases | dict2items | selectattr('value.state', 'defined') | selectattr('value.state', '==', 'absent')
     | map(attribute='key') | list }}
assent_present: "{{ assent_databases | reject('in', assent_absent) | list }}"
assent_present_sql: >-
  {{ assent_databases | dict2items | selectattr('key', 'in', assent_present) | selectattr('value.kind', 'in', assent_sql_kinds)
     | map(attribute='key') | list }}

# The machine's folder on your side, and on the machine itself
assent_saved_folder: "{{ assent_folders | expanduser }}/{{ inventory_hostname }}"
assent_own_folder: /etc/assent/join/{{ inventory_hostname }}
# Hashes of what the last complete run has applied. The dot hides the file from setup, which restarts an agent after a
# change of any other file.
assent_record: /etc/assent/.ansible-record
# These exist from the start of a change until its end, so that the next run finishes it.
assent_files_mark: /etc/assent/.ansible-files-untested
assent_scripts_mark: /etc/assent/.ansible-scripts-due
assent_upgrade_mark: /etc/assent/.ansible-upgrading
assent_found_data_dir: >-
  {{ assent_coordinator_settings.data_dir | default('/var/lib/assent') | regex_search('/[^"#]*') | trim }}
assent_fetched_backup: "{{ assent_folders | expanduser }}/assent.backup"

# The member that runs "setup --group", and writes the others' folders
assent_is_inviter: "{{ inventory_hostname == assent_inviter }}"
assent_voters: "{{ assent_listed_nodes | rejectattr('role', '==', 'catching up') | map(attribute='node') | list }}"
assent_voting: >-
  {{ assent_members | map('extract', hostvars) | selectattr('assent_is_voter') | map(attribute='inventory_hostname')
     | list }}
assent_saved_now: >-
  {{ ansible_play_hosts | map('extract', hostvars) | selectattr('assent_is_saved', 'defined')
     | map(attribute='inventory_hostname') | list }}
assent_is_older_than_backup: "{{ hostvars[assent_inviter].assent_has_newer_backup | default(false) }}"
assent_needs_replacing: "{{ inventory_hostname in assent_saved and not assent_is_voter }}"
assent_needs_setup: "{{ assent_differences | reject('==', 'metrics') | list | length > 0 }}"
# A blank machine will inherit the inviter's choice, which may not be the inventory's.
assent_needs_witness: "{{ assent_witness is defined and (assent_witness != assent_has_witness or not assent_has_data) }}"
assent_witness_option: "{{ [assent_witness | ternary('--witness=on', '--witness=off')] if assent_witness is defined else [] }}"
assent_needs_tls: "{{ assent_tls is defined and assent_tls_modes != [assent_tls] }}"
# A new group starts in its mode. Any other machine inherits the group's.
assent_first_tls_arguments: "{{ ['--tls', assent_tls] if assent_needs_tls and assent_members == [] else [] }}"
assent_group_tls_modes: >-
  {{ assent_machines | reject('in', assent_missing) | map('extract', hostvars) | selectattr('assent_has_data')
     | map(attribute='assent_tls_modes') | flatten | unique | list }}
assent_changed_databases: >-
  {{ assent_differences | select('match', 'resource[.]') | map('regex_replace', '^resource[.]', '') | list }}
assent_to_unregister: >-
  {{ assent_resources | selectattr('listed') | map(attribute='resource') | select('in', assent_absent) | list }}
assent_to_drain: >-
  {{ assent_to_unregister | reject('in', assent_databases | dict2items | selectattr('value.drain', 'defined')
                                         | rejectattr('value.drain') | map(attribute='key') | list) | list }}
assent_served: "{{ assent_agent_settings.serve | default('') | regex_replace('#.*', '') | regex_findall('[-._A-Za-z0-9]+') }}"
# The absent databases that the group or this machine's agent still has
assent_to_remove: >-
  {{ (assent_to_unregister + assent_served
      + assent_agent_settings | select('match', 'resource[.]') | map('regex_replace', '^resource[.]', '') | list)
     | select('in', assent_absent) | unique | list }}
assent_plan: >-
  {{ (['packages'] if assent_needs_packages else [])
     + (['stop the daemons for an upgrade'] if assent_needs_upgrade else [])
     + (['replace this machine'] if assent_needs_replacing else assent_differences)
     + (['files'] if assent_needs_files else [])
     + (['owner of app.key'] if assent_needs_owner else [])
     + (['witness'] if assent_needs_witness else [])
     + (['tls'] if assent_needs_tls else [])
     + assent_to_remove | map('regex_replace', '^', 'remove ') | list }}
assent_scripts_are_due: "{{ ansible_play_hosts | map('extract', hostvars, 'assent_needs_scripts') is any }}"
assent_scripts_advice: Run the new setup script there yourself, as in the steps of the manual's page "Upgrade".

assent_failures: >-
  {{ assent_machines | map('extract', hostvars) | selectattr('assent_failure', 'defined')
     | map(attribute='assent_failure') | list }}
# For a rescue. It quotes only the task "fail", because the result of any other task could have a secret.
assent_failure_cause: >-
  {{ ansible_failed_result.msg if ansible_failed_task.action == 'ansible.builtin.fail'
     else 'The task "' ~ ansible_failed_task.name ~ '" has failed; see above.' }}
assent_may_change: "{{ not ansible_check_mode and assent_failures | length == 0 }}"

# Setup's options for the database assent_name
assent_named_entry: "{{ assent_databases[assent_name] }}"
assent_entry_arguments: >-
  {{ ['--database', assent_name ~ ' ' ~ assent_named_entry.kind ~ ' ' ~ assent_named_entry.settings | trim
                    ~ (' password_file=/etc/assent/db-' ~ assent_name ~ '.password' if 'password' in assent_named_entry else '')]
     + (['--applications', assent_applications | join(',')] if assent_applications | default([]) else [])
     + (['--admin', assent_named_entry.admin] if 'admin' in assent_named_entry else []) }}
# Status 3 means that doctor has findings. They are normal while the other machines lack the change.
assent_setup_has_failed: "{{ assent_setup.rc | default(1) not in [0, 3] }}"
assent_setup_output: "{{ assent_setup.stdout | default('Ansible could not run the command.') }}"

# The numbers of the old copies in assent_examined_nodes, a list from "txadmin node list". An upgrade also asks
# the installed txadmin for that list, and before 0.11.0 it lacks the field.
assent_old_copies: >-
  {{ assent_examined_nodes | selectattr('old_copy', 'defined') | selectattr('old_copy') | map(attribute='node') | list }}

# Matches the line of the database `item` in txagentd.conf
assent_database_line: '^[^#\w]*resource\.{{ item | regex_escape }}[ \t]*='

assent_daemons:
  - { name: txcoordd, user: assent, http_port: 7480, token_file: /etc/assent/http.token }
  - { name: txagentd, user: assent-agent, http_port: 7580, token_file: /etc/assent/agent-http.token }
assent_settings_by_daemon: { txcoordd: "{{ assent_coordinator_settings }}", txagentd: "{{ assent_agent_settings }}" }
# Matches an empty value in those settings
assent_unset: '("")?[ \t]*(#|$)'
assent_sql_kinds: [postgresql, mariadb, mysql]
# For each kind of database: the programs of which setup needs one, and a package that has it
assent_clients:
  postgresql: { programs: psql, package: postgresql-client }
  mariadb: { programs: mariadb mysql, package: mariadb-client-core }
  mysql: { programs: mariadb mysql, package: mariadb-client-core }
  redis: { programs: redis-cli valkey-cli, package: redis-tools }
