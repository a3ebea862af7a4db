# Runs the new release's SQL scripts, once all machines have it. A database that refuses them only causes a warning,
# because the inventory need not have an administrator's password.

- name: Run the script of a database
  ansible.builtin.include_tasks: script.yml
  loop: "{{ assent_present }}"
  loop_control:
    loop_var: assent_name
  when: assent_databases[assent_name].kind in assent_sql_kinds

- name: Name the databases that the inventory lacks
  ansible.builtin.include_tasks: warn.yml
  vars:
    unlisted: >-
      {{ assent_resources | selectattr('kind', 'in', assent_sql_kinds) | map(attribute='resource')
         | reject('in', assent_databases) | list }}
    assent_warning: The inventory does not list {{ unlisted | join(', ') }}. {{ assent_scripts_advice }}
  when: unlisted != []

- name: Check the agent
  ansible.builtin.import_tasks: confirm.yml

- name: Note that the scripts are done
  ansible.builtin.file:
    path: "{{ assent_scripts_mark }}"
    state: absent
  delegate_to: "{{ item }}"
  loop: "{{ ansible_play_hosts }}"
