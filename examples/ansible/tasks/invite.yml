# Runs setup once for each database, because each may have another administrator.

- name: Set up the database
  ansible.builtin.include_tasks: setup.yml
  vars:
    _assent_arguments: >-
      {{ ['--group', _assent_machines | join(',')] + _assent_entry_arguments + _assent_address_arguments
         + _assent_first_tls_arguments }}
    _assent_admin_password: "{{ _assent_entry_admin_password | string }}"
    _assent_renewed: ["{{ _assent_name }}"]
  loop: "{{ _assent_changed_databases }}"
  loop_control:
    loop_var: _assent_name

- name: Write the folders for the machines that lag
  ansible.builtin.include_tasks: setup.yml
  vars:
    _assent_arguments: "{{ ['--group', _assent_machines | join(',')] + _assent_address_arguments }}"
  when:
    - _assent_changed_databases == []
    - >-
      ansible_play_hosts | map('extract', hostvars, '_assent_differences') | flatten | reject('==', 'metrics')
      | list != []

# Ansible ends the run at once if it loses a machine, and save.yml cannot say this then.
- name: Say where the folders are
  ansible.builtin.debug:
    msg: The others' secret folders stay in /etc/assent/join on {{ inventory_hostname }} until a run succeeds.
  when: _assent_setup is defined
