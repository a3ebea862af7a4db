# Copies every backup to this machine, lets txadmin check the restore, and records the plan.

- name: Stop if the named backup is missing
  ansible.builtin.fail:
    msg: "assent_backup must be the absolute path of a file on your machine, but it is {{ assent_backup }}."
  when: assent_backup is defined and not (assent_backup is match('[/~]') and assent_backup | expanduser is file)

- name: Make the restore's directory
  ansible.builtin.file:
    path: "{{ _assent_item }}"
    state: directory
    mode: "0700"
  loop: ["{{ _assent_restores }}", "{{ _assent_restore_dir }}"]
  loop_control:
    loop_var: _assent_item
  delegate_to: localhost
  become: false

- name: Fetch the other machines' daily backups
  ansible.builtin.fetch:
    src: /var/backups/assent/assent.backup
    dest: "{{ _assent_restore_dir }}/{{ _assent_item }}-daily.backup"
    flat: true
    fail_on_missing: false
  delegate_to: "{{ _assent_item }}"
  loop: "{{ ansible_play_hosts | reject('==', inventory_hostname) | list }}"
  loop_control:
    loop_var: _assent_item

- name: Make an empty place for the copies
  ansible.builtin.file:
    path: "{{ _assent_backup_copies }}"
    state: "{{ _assent_item }}"
    mode: "0700"
  loop: [absent, directory]
  loop_control:
    loop_var: _assent_item

# A restore that was given up may have left the only copy of a survivor's log.
- name: Copy the backups, and the salvages of earlier restores
  ansible.builtin.copy:
    src: "{{ _assent_item.value }}"
    dest: "{{ _assent_backup_copies }}/{{ _assent_item.key }}"
    mode: "0600"
  loop: >-
    {{ dict(_assent_fetched_files | map('basename') | zip(_assent_fetched_files))
       | combine({'fetched.backup': _assent_fetched_backup})
       | combine({'named.backup': assent_backup | expanduser} if assent_backup is defined else {}) | dict2items }}
  loop_control:
    loop_var: _assent_item
  when: _assent_item.value is file
  vars:
    _assent_fetched_files: >-
      {{ query('fileglob', _assent_restore_dir ~ '/*.backup', _assent_restores ~ '/*.salvage') }}

- name: List the copies
  ansible.builtin.find:
    paths: "{{ _assent_backup_copies }}"
  register: _assent_copied_ledgers

- name: Check the restore
  ansible.builtin.include_tasks: run.yml
  vars:
    _assent_restore_arguments: "{{ ['--dry-run'] + _assent_backup_arguments + _assent_loss_arguments }}"
    _assent_is_dry_run: true

- name: Record the plan
  ansible.builtin.copy:
    content: "{{ _assent_restore_plan | to_nice_json | string }}\n"
    dest: "{{ _assent_restores }}/unfinished"
    mode: "0600"
  delegate_to: localhost
  become: false
