- name: Note that the upgrade has begun, and that the SQL scripts are due
  ansible.builtin.copy:
    content: ""
    dest: "{{ _assent_item }}"
    mode: "0600"
  loop: ["{{ _assent_scripts_mark }}", "{{ _assent_upgrade_mark }}"]
  loop_control:
    loop_var: _assent_item

# An agent needs the coordinators to finish its open branches.
- name: Stop the agent
  ansible.builtin.systemd:
    name: txagentd
    state: stopped

- name: Stop the coordinator
  ansible.builtin.systemd:
    name: txcoordd
    state: stopped
