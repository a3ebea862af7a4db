# Runs setup once for each database, because each may have another administrator.

- name: Set up the database
  ansible.builtin.include_tasks: setup.yml
  vars:
    database: "{{ assent_databases[assent_name] }}"
    password_setting: "{{ ' password_file=/etc/assent/db-' ~ assent_name ~ '.password' if 'password' in database else '' }}"
    assent_arguments: >-
      {{ ['--group', assent_machines | join(','),
          '--database', assent_name ~ ' ' ~ database.kind ~ ' ' ~ database.settings | trim ~ password_setting]
         + (['--applications', assent_applications | join(',')] if assent_applications | default([]) else [])
         + (['--admin', database.admin] if 'admin' in database else []) + assent_witness_option + assent_tls_option }}
    assent_admin_password: "{{ database.admin_password | default('') | string }}"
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
