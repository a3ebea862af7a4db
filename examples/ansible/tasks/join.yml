# Runs "setup --join" with the folder in _assent_folder_text. save.yml deletes this copy.

- name: Make a place for the folder
  ansible.builtin.file:
    path: "{{ _assent_own_folder }}"
    state: directory
    mode: "0700"

- name: Copy the folder
  ansible.builtin.copy:
    content: "{{ _assent_folder_text | string }}"
    dest: "{{ _assent_own_folder }}/join.json"
    mode: "0600"
  no_log: true

- name: Join the group
  ansible.builtin.import_tasks: setup.yml
  vars:
    _assent_arguments: >-
      {{ ['--join', _assent_own_folder] + _assent_address_arguments + _assent_join_options | default([]) }}
