# Runs "setup --join --replace" with the machine's saved folder.

- name: Record that the machine begins to join
  ansible.builtin.include_tasks: mark.yml
  vars:
    _assent_mark: joining-{{ inventory_hostname }}

- name: Take the machine's old place
  block:
    - name: Run setup with the saved folder
      ansible.builtin.include_tasks: ../replace.yml
  always:
    - name: Delete the copy of the folder
      ansible.builtin.file:
        path: "{{ _assent_own_folder }}"
        state: absent
      changed_when: false

- name: Check that the node is a voter
  ansible.builtin.command: txadmin --json node list --wait
  register: _assent_nodes_now
  changed_when: false
  failed_when: >-
    _assent_nodes_now.rc != 0 or _assent_node | int not in
    (_assent_nodes_now.stdout | from_json).nodes | rejectattr('role', '==', 'catching up') | map(attribute='node')
    | list

- name: Give the application its key
  ansible.builtin.file:
    path: /etc/assent/app.key
    owner: "{{ assent_app_key_owner }}"
  when: assent_app_key_owner is defined

# A survivor's file would otherwise have the old group's ledger until the next night.
- name: Take a daily backup, if the timer is on # noqa: command-instead-of-module (the module fails without the unit)
  ansible.builtin.shell: "! systemctl -q is-enabled assent-backup.timer || systemctl start assent-backup"
  changed_when: true
  failed_when: false # assent.yml warns of a failed backup

- name: Record that it has joined
  ansible.builtin.include_tasks: mark.yml
  vars:
    _assent_mark: joined-{{ inventory_hostname }}
