# Finds out whether the machine has a node's data, and where it differs from the inventory.

- name: Read the settings, the record of the last run, and the keys file
  ansible.builtin.slurp:
    src: "{{ item }}"
  loop: [/etc/assent/txcoordd.conf, /etc/assent/txagentd.conf, "{{ assent_record }}", /etc/assent/keys]
  register: assent_texts
  failed_when: false # a blank machine has none of them
  no_log: true

- name: Compute the checksums of the passwords and tokens
  ansible.builtin.find:
    paths: /etc
    depth: 2
    recurse: true
    patterns: [db-*.password, "*http.token"]
    get_checksum: true
  register: assent_secrets
  no_log: true

- name: Parse the settings
  ansible.builtin.set_fact:
    assent_coordinator_settings: "{{ dict(texts[0] | regex_findall(setting)) }}"
    assent_agent_settings: "{{ dict(texts[1] | regex_findall(setting)) }}"
    assent_recorded: "{{ texts[2].splitlines() }}"
    assent_has_witness: "{{ '# Setup creates the table assent.witness while this line is here.' in texts[3] }}"
    assent_checksums: "{{ assent_secrets.files | items2dict(key_name='path', value_name='checksum') }}"
  vars:
    texts: "{{ assent_texts.results | map(attribute='content', default='') | map('b64decode') | list }}"
    setting: '(?m)^[^#\w\n]*([-.\w]+)[ \t]*=[ \t]*(.*?)[ \t\r]*$'
  no_log: true

- name: Look for the node's data
  ansible.builtin.stat:
    path: "{{ assent_found_data_dir }}/meta"
    get_checksum: false
  register: assent_meta

- name: Look for an interrupted restart
  ansible.builtin.stat:
    path: /etc/assent/.setup-restart
  register: assent_restart_mark
  when: assent_tls is defined

- name: Compare the machine with the inventory
  ansible.builtin.set_fact:
    assent_has_data: "{{ assent_meta.stat.exists }}"
    assent_node: "{{ assent_coordinator_settings.node_id | default('1') | regex_search('[0-9]+') }}"
    # The daemons' modes, and a mark if an interrupted setup has not restarted them
    assent_tls_modes: >-
      {{ ([assent_coordinator_settings, assent_agent_settings] | map(attribute='tls', default='')
          | map('regex_search', '^.?prefer') | map('ternary', 'prefer', 'require') | list
          + (['unfinished'] if assent_restart_mark.stat.exists | default(false) else [])) | unique | list }}
    assent_differences: >-
      {{ lookup('template', 'record.j2').splitlines() | reject('in', assent_recorded if assent_meta.stat.exists else [])
         | map('split') | map('first') | list }}
