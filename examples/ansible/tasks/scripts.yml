# Follows an upgrade. The SQL scripts grant again what the operator has revoked, so they run only if the inventory says so.

- name: Run the scripts
  ansible.builtin.include_tasks: run_scripts.yml
  when: assent_run_scripts | default(false)

- name: Leave the scripts to the operator
  ansible.builtin.include_tasks: warn.yml
  vars:
    assent_warning: >-
      The playbook has not run the SQL script in any database, because assent_run_scripts is not true.
      {{ assent_scripts_advice }} Afterwards revoke again what the agent must not have.
  when: not assent_run_scripts | default(false) and assent_resources | selectattr('kind', 'in', assent_sql_kinds) | list != []

- name: Note that the scripts are done
  ansible.builtin.file:
    path: "{{ assent_scripts_mark }}"
    state: absent
  delegate_to: "{{ item }}"
  loop: "{{ ansible_play_hosts }}"
