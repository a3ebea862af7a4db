# Restarts the machine's daemons in the mode assent_tls.

- name: Wait until the group can spare this node
  ansible.builtin.import_tasks: await_nodes.yml

- name: Change the mode of TLS
  ansible.builtin.import_tasks: setup.yml
  vars:
    _assent_arguments: [--tls, "{{ assent_tls }}"]

- name: Wait until the node is back
  ansible.builtin.import_tasks: await_nodes.yml

- name: Check the agent, and record the change
  ansible.builtin.import_tasks: confirm.yml
