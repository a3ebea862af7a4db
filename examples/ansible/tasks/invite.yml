# Runs setup once for each database, because each may have another administrator.

- name: Set up the database
  ansible.builtin.include_tasks: setup.yml
  vars:
    assent_arguments: >-
      {{ ['--group', assent_machines | join(',')] + assent_entry_arguments + assent_witness_option + assent_first_tls_arguments }}
    assent_admin_password: "{{ assent_named_entry.admin_password | default('') | string }}"
    assent_renewed: ["{{ assent_name }}"]
  loop: "{{ assent_changed_databases }}"
  loop_control:
    loop_var: assent_name

- name: Write the folders for the machines that lag
  ansible.builtin.include_tasks: setup.yml
  vars:
    assent_arguments: [--group, "{{ assent_machines | join(',') }}"]
  when:
    - assent_changed_databases == []
    - ansible_play_hosts | map('extract', hostvars, 'assent_differences') | flatten | reject('==', 'metrics') | list != []

# Ansible ends the run at once if it loses a machine, and save.yml cannot say this then.
- name: Say where the folders are
  ansible.builtin.debug:
    msg: The others' secret folders stay in /etc/assent/join on {{ inventory_hostname }} until a run succeeds.
  when: assent_setup is defined
