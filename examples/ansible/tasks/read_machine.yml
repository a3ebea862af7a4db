# Finds out whether the machine has a node's data, and where it differs from the inventory.

# The txadmin of a release before 0.13.0 lacks the command, and exits with 2. The daemon's own list then serves until
# the upgrade.
- name: Read the settings
  ansible.builtin.shell: |
    file=/etc/assent/{{ _assent_item }}.conf
    [ -e "$file" ] || exit 0
    command -v txadmin >/dev/null || [ -e /etc/assent/keys ] || exit 0
    txadmin settings "$file"
    status=$?
    [ $status = 2 ] || exit $status
    [ ! -e /etc/assent/keys ] || {{ _assent_item }} --check
  loop: [txcoordd, txagentd]
  loop_control:
    loop_var: _assent_item
  register: _assent_printed
  changed_when: false
  failed_when: false
  check_mode: false
  no_log: true

- name: Stop if the settings cannot be read
  ansible.builtin.assert:
    that: _assent_unread == []
    fail_msg: >-
      Cannot read the settings in /etc/assent. Correct them, or install the packages again if they are missing.
      {{ _assent_unread | join(' ') }}
    quiet: true
  vars:
    _assent_unread: "{{ _assent_printed.results | rejectattr('rc', '==', 0) | map(attribute='stderr') | list }}"

- name: Read the record of the last run
  ansible.builtin.slurp:
    src: "{{ _assent_record }}"
  register: _assent_record_file
  failed_when: false # a blank machine has none
  no_log: true

- name: Compute the checksums of the passwords and tokens
  ansible.builtin.find:
    paths: /etc
    depth: 2
    recurse: true
    patterns: [db-*.password, "*http.token"]
    get_checksum: true
  register: _assent_secrets
  no_log: true

- name: Note the settings
  ansible.builtin.set_fact:
    _assent_coordinator_settings: "{{ dict(_assent_printed.results[0].stdout_lines | map('split', ' = ', 1)) }}"
    _assent_agent_settings: "{{ dict(_assent_printed.results[1].stdout_lines | map('split', ' = ', 1)) }}"
    _assent_recorded: "{{ (_assent_record_file.content | default('') | b64decode).splitlines() }}"
    _assent_checksums: "{{ _assent_secrets.files | items2dict(key_name='path', value_name='checksum') }}"
  no_log: true

- name: Look for the node's data
  ansible.builtin.stat:
    path: "{{ _assent_found_data_dir }}/meta"
    get_checksum: false
  register: _assent_meta

- name: Look for an interrupted restart
  ansible.builtin.stat:
    path: /etc/assent/.setup-restart
  register: _assent_restart_mark
  when: assent_tls is defined

- name: Compare the machine with the inventory
  ansible.builtin.set_fact:
    _assent_has_data: "{{ _assent_meta.stat.exists }}"
    _assent_node: "{{ _assent_coordinator_settings.node_id | default('1') }}"
    # The daemons' modes, and a mark if an interrupted setup has not restarted them
    _assent_tls_modes: >-
      {{ ([_assent_coordinator_settings, _assent_agent_settings] | map(attribute='tls', default='')
          | map('regex_search', '^prefer') | map('ternary', 'prefer', 'require') | list
          + (['unfinished'] if _assent_restart_mark.stat.exists | default(false) else [])) | unique | list }}
    _assent_differences: >-
      {{ _assent_wanted_record.splitlines() | reject('in', _assent_recorded if _assent_meta.stat.exists else [])
         | map('split') | map('first') | list }}
  no_log: true
