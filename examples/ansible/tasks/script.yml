# Prepares the database _assent_name again.

- name: Prepare the database again
  ansible.builtin.import_tasks: setup.yml
  vars:
    _assent_arguments: "{{ _assent_entry_arguments }}"
    _assent_admin_password: "{{ _assent_entry_admin_password | string }}"
    _assent_may_fail: true

- name: Name the step that remains
  ansible.builtin.include_tasks: warn.yml
  vars:
    _assent_warning: >-
      The playbook could not run the SQL script in {{ _assent_name }}. {{ _assent_scripts_advice }} Setup has reported:
      {{ _assent_setup_output }}
  when: _assent_setup_has_failed
