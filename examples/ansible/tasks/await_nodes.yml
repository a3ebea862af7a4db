# With another node down, a restart of this one could stop all commits.

- name: Wait until all nodes are up
  ansible.builtin.command: txadmin node list --wait
  changed_when: false
