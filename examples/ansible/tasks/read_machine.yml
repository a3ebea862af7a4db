# Finds out whether the machine has a node's data, and where it differs from the inventory.

- name: Read the settings and the record of the last run
  ansible.builtin.slurp:
    src: "{{ _assent_item }}"
  loop: [/etc/assent/txcoordd.conf, /etc/assent/txagentd.conf, "{{ _assent_record }}"]
  loop_control:
    loop_var: _assent_item
  register: _assent_texts
  failed_when: false # a blank machine has none of them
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

- name: Parse the settings
  ansible.builtin.set_fact:
    _assent_coordinator_settings: "{{ dict(_assent_decoded_texts[0] | regex_findall(_assent_setting)) }}"
    _assent_agent_settings: "{{ dict(_assent_decoded_texts[1] | regex_findall(_assent_setting)) }}"
    _assent_recorded: "{{ _assent_decoded_texts[2].splitlines() }}"
    _assent_checksums: "{{ _assent_secrets.files | items2dict(key_name='path', value_name='checksum') }}"
  vars:
    _assent_decoded_texts: >-
      {{ _assent_texts.results | map(attribute='content', default='') | map('b64decode') | list }}
    _assent_setting: '(?m)^[^#\w\n]*([-.\w]+)[ \t]*=[ \t]*(.*?)[ \t\r]*$'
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
    _assent_node: "{{ _assent_coordinator_settings.node_id | default('1') | regex_search('[0-9]+') }}"
    # The daemons' modes, and a mark if an interrupted setup has not restarted them
    _assent_tls_modes: >-
      {{ ([_assent_coordinator_settings, _assent_agent_settings] | map(attribute='tls', default='')
          | map('regex_search', '^.?prefer') | map('ternary', 'prefer', 'require') | list
          + (['unfinished'] if _assent_restart_mark.stat.exists | default(false) else [])) | unique | list }}
    _assent_differences: >-
      {{ _assent_wanted_record.splitlines() | reject('in', _assent_recorded if _assent_meta.stat.exists else [])
         | map('split') | map('first') | list }}
  no_log: true
