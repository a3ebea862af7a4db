# The daemons and txadmin refuse these lines, which were valid in 0.12.0.
- name: Remove the mode off of TLS from the settings
  ansible.builtin.lineinfile:
    path: /etc/assent/{{ _assent_item }}
    regexp: '^[ \t]*(tls|(export[ \t]+)?ASSENT_TLS)[ \t]*=[ \t]*["'']?off\b'
    state: absent
  loop: [txcoordd.conf, txagentd.conf, group.env]
  loop_control:
    loop_var: _assent_item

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
