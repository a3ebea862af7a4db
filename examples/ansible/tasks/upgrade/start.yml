- name: Read the mode of TLS
  ansible.builtin.command: txadmin settings /etc/assent/{{ _assent_item }}
  loop: [txcoordd.conf, txagentd.conf, group.env]
  loop_control:
    loop_var: _assent_item
  register: _assent_tls_files
  changed_when: false
  failed_when: false # group.env may be missing, and a daemon reports a mistake in its own file
  no_log: true

# The daemons and txadmin refuse these lines, which were valid in 0.12.0.
- name: Remove the mode off of TLS from the settings
  ansible.builtin.lineinfile:
    path: /etc/assent/{{ _assent_item }}
    regexp: '^[^#\w]*(tls|(export )?ASSENT_TLS)[ \t]*='
    state: absent
  loop: [txcoordd.conf, txagentd.conf, group.env]
  loop_control:
    loop_var: _assent_item
    index_var: _assent_index
  when: >-
    _assent_tls_files.results[_assent_index].stdout_lines | default([])
    | intersect(['tls = off', 'ASSENT_TLS = off', 'export ASSENT_TLS = off']) != []

- name: Start the daemons
  ansible.builtin.systemd:
    name: "{{ _assent_item }}"
    state: started
    no_block: true # they are ready only when the group has a leader
  loop: [txcoordd, txagentd]
  loop_control:
    loop_var: _assent_item

- name: Wait for a leader
  ansible.builtin.command: txadmin --timeout 2min node list
  register: _assent_after_upgrade
  changed_when: false
  failed_when: false

# A machine that the group has removed may reach no leader.
- name: Stop if the group has no leader
  ansible.builtin.fail:
    msg: >-
      No leader answers. Find the cause with "journalctl -u txcoordd". {{ _assent_after_upgrade.stderr }}
  when: _assent_with_leader == []

# Setup would do this, but an upgrade runs it only for the SQL scripts.
- name: Let the key app send statements to the databases
  ansible.builtin.command:
    argv: [txadmin, --timeout, 2min, key, grant, --unless-withdrawn, app, "{{ _assent_present | join(',') }}"]
  when: inventory_hostname == _assent_with_leader[0]
  changed_when: true

- name: Note that the daemons run again
  ansible.builtin.file:
    path: "{{ _assent_upgrade_mark }}"
    state: absent
