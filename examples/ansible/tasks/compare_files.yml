# Finds out whether assent_files and the owner of app.key differ, and which work an earlier run has left.

- name: Compare the files that the settings name
  ansible.builtin.copy:
    src: "{{ _assent_item | expanduser }}"
    dest: /etc/assent/
    owner: "{{ 'assent-agent' if _assent_has_data else omit }}"
    mode: "0600"
  loop: "{{ assent_files | default([]) }}"
  loop_control:
    loop_var: _assent_item
  register: _assent_compared
  check_mode: true

- name: Look for the marks of unfinished work, and for the application's key
  ansible.builtin.stat:
    path: "{{ _assent_item }}"
    get_checksum: false
  loop: ["{{ _assent_files_mark }}", "{{ _assent_scripts_mark }}", /etc/assent/app.key]
  loop_control:
    loop_var: _assent_item
  register: _assent_looked

- name: Note what differs
  ansible.builtin.set_fact:
    _assent_needs_files: >-
      {{ _assent_compared.changed or _assent_marks[0].exists or (assent_files | default([]) != []
         and not _assent_has_data) }}
    _assent_needs_scripts: "{{ _assent_marks[1].exists or _assent_needs_upgrade }}"
    _assent_needs_owner: >-
      {{ assent_app_key_owner is defined
         and assent_app_key_owner | string not in [_assent_marks[2].pw_name | default(''), _assent_marks[2].uid
           | default('') | string] }}
  vars:
    _assent_marks: "{{ _assent_looked.results | map(attribute='stat') | list }}"
