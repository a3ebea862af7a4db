# Finds out whether assent_files and the owner of app.key differ, and which work an earlier run has left.

- name: Compare the files that the settings name
  ansible.builtin.copy:
    src: "{{ item | expanduser }}"
    dest: /etc/assent/
    owner: "{{ 'assent-agent' if assent_has_data else omit }}"
    mode: "0600"
  loop: "{{ assent_files | default([]) }}"
  register: assent_compared
  check_mode: true

- name: Look for the marks of unfinished work, and for the application's key
  ansible.builtin.stat:
    path: "{{ item }}"
    get_checksum: false
  loop: ["{{ assent_files_mark }}", "{{ assent_scripts_mark }}", /etc/assent/app.key]
  register: assent_looked

- name: Note what differs
  ansible.builtin.set_fact:
    assent_needs_files: >-
      {{ assent_compared.changed or found[0].exists or (assent_files | default([]) != [] and not assent_has_data) }}
    assent_needs_scripts: "{{ found[1].exists or assent_needs_upgrade }}"
    assent_needs_owner: >-
      {{ assent_app_key_owner is defined
         and assent_app_key_owner | string not in [found[2].pw_name | default(''), found[2].uid | default('') | string] }}
  vars:
    found: "{{ assent_looked.results | map(attribute='stat') | list }}"
