# Runs the new release's SQL scripts, once all machines have it. A database that refuses them only causes a warning,
# because the inventory need not have an administrator's password.

- name: Run the script of a database
  ansible.builtin.include_tasks: script.yml
  loop: "{{ _assent_present_sql }}"
  loop_control:
    loop_var: _assent_name

- name: Name the databases that the inventory lacks
  ansible.builtin.include_tasks: warn.yml
  vars:
    _assent_unlisted: >-
      {{ _assent_resources | selectattr('kind', 'in', _assent_sql_kinds) | map(attribute='resource')
         | reject('in', _assent_databases) | list }}
    _assent_warning: The inventory does not list {{ _assent_unlisted | join(', ') }}. {{ _assent_scripts_advice }}
  when: _assent_unlisted != []

- name: Check the agent
  ansible.builtin.import_tasks: confirm.yml
