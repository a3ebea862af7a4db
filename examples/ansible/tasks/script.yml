# Prepares the database _assent_name again. An upgrade must create no witness table, but setup records --witness=off as
# the machine's choice, so a second command restores that.

- name: Prepare the database again
  ansible.builtin.import_tasks: setup.yml
  vars:
    _assent_arguments: "{{ _assent_entry_arguments + ['--witness=off'] }}"
    _assent_final_arguments: "{{ ['--witness=on'] if _assent_has_witness else [] }}"
    _assent_admin_password: "{{ _assent_entry_admin_password | string }}"
    _assent_may_fail: true

- name: Name the step that remains
  ansible.builtin.include_tasks: warn.yml
  vars:
    _assent_warning: >-
      The playbook could not run the SQL script in {{ _assent_name }}. {{ _assent_scripts_advice }} Setup has reported:
      {{ _assent_setup_output }}
  when: _assent_setup_has_failed
