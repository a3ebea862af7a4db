# Without a leader, the command fails, so a partial folder never reaches your side.
- name: Run txadmin setup --save
  ansible.builtin.command: txadmin setup --save
  changed_when: false

- name: Fetch the folder
  ansible.builtin.slurp:
    src: "{{ assent_own_folder }}/join.json"
  register: assent_own
  no_log: true

- name: Make a place for it on your side
  ansible.builtin.file:
    path: "{{ assent_saved_folder }}"
    state: directory
    mode: "0700"
  delegate_to: localhost
  become: false

# The record comes last, because a record that is newer than its folder would hide a difference.
- name: Store it on your side
  ansible.builtin.import_tasks: store.yml
  vars:
    newline: "\n"
    assent_storing_into: "{{ assent_saved_folder }}"
    assent_storing_files:
      join.json: "{{ assent_own.content }}"
      record: "{{ assent_recorded | join(newline) | b64encode }}"

- name: Note that the folder is saved
  ansible.builtin.set_fact:
    assent_is_saved: true
