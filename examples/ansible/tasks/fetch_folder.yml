# Without a leader, the command fails, so a partial folder never reaches your side.
- name: Run txadmin setup --save
  ansible.builtin.command: txadmin setup --save
  changed_when: false

- name: Fetch the folder
  ansible.builtin.slurp:
    src: "{{ _assent_own_folder }}/join.json"
  register: _assent_own
  no_log: true

- name: Make a place for it on your side
  ansible.builtin.file:
    path: "{{ _assent_saved_folder }}"
    state: directory
    mode: "0700"
  delegate_to: localhost
  become: false

# The record comes last, because a record that is newer than its folder would hide a difference.
- name: Store it on your side
  ansible.builtin.import_tasks: store.yml
  vars:
    _assent_newline: "\n"
    _assent_storing_into: "{{ _assent_saved_folder }}"
    _assent_storing_files:
      join.json: "{{ _assent_own.content }}"
      record: "{{ _assent_recorded | join(_assent_newline) | b64encode }}"

- name: Note that the folder is saved
  ansible.builtin.set_fact:
    _assent_is_saved: true
