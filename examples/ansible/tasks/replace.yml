- name: Install the packages
  ansible.builtin.include_tasks: install.yml
  when: _assent_needs_packages

- name: Take the place of the lost machine
  ansible.builtin.include_tasks: join.yml
  vars:
    _assent_folder_text: "{{ lookup('file', _assent_saved_folder ~ '/join.json') | string }}"
    _assent_join_options: [--replace]

- name: Tell the operator about the application's key
  ansible.builtin.debug:
    msg: If an application runs on {{ inventory_hostname }}, set assent_app_key_owner to let it read app.key again.
  when: assent_app_key_owner is not defined and 'identity' not in _assent_agent_settings

# If the folder is older than the inventory, this record differs from it, and the next play catches up.
- name: Restore the record of the last run
  ansible.builtin.copy:
    content: "{{ lookup('file', _assent_saved_folder ~ '/record', errors='ignore') or '' }}\n"
    dest: "{{ _assent_record }}"
    mode: "0600"
  no_log: true

- name: Read the machine again
  ansible.builtin.import_tasks: read_machine.yml

- name: Note that the machine is a member
  ansible.builtin.set_fact:
    _assent_needs_packages: false
    _assent_is_voter: true
