# Prepares the database assent_name again. An upgrade must create no witness table, but setup records --witness=off as
# the machine's choice, so a second command restores that.

- name: Prepare the database again
  ansible.builtin.import_tasks: setup.yml
  vars:
    assent_arguments: "{{ assent_entry_arguments + ['--witness=off'] }}"
    assent_final_arguments: "{{ ['--witness=on'] if assent_has_witness else [] }}"
    assent_admin_password: "{{ assent_named_entry.admin_password | default('') | string }}"
    assent_renewed: ["{{ assent_name }}"]
    assent_may_fail: true

- name: Name the step that remains
  ansible.builtin.include_tasks: warn.yml
  vars:
    assent_warning: >-
      The playbook could not run the SQL script in {{ assent_name }}. {{ assent_scripts_advice }} Setup has reported:
      {{ assent_setup_output }}
  when: assent_setup_has_failed
