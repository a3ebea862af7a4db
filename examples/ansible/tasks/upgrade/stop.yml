- name: Note that the upgrade has begun, and that the SQL scripts are due
  ansible.builtin.copy:
    content: ""
    dest: "{{ item }}"
    mode: "0600"
  loop: ["{{ assent_scripts_mark }}", "{{ assent_upgrade_mark }}"]

# An agent needs the coordinators to finish its open branches.
- name: Stop the agent
  ansible.builtin.systemd:
    name: txagentd
    state: stopped

- name: Stop the coordinator
  ansible.builtin.systemd:
    name: txcoordd
    state: stopped
