# Gathers the backups on your side, lets txadmin compare them with each survivor's log, and records the plan.

- name: Make the restore's directory
  ansible.builtin.file:
    path: "{{ _assent_item }}"
    state: directory
    mode: "0700"
  loop: ["{{ _assent_restores }}", "{{ _assent_restore_dir }}", "{{ _assent_restore_dir }}/steps"]
  loop_control:
    loop_var: _assent_item
  delegate_to: localhost
  become: false

- name: Gather the backups
  ansible.builtin.import_tasks: gather_backups.yml

- name: Salvage each survivor's log
  ansible.builtin.include_tasks: salvage.yml
  loop: "{{ _assent_restore_plan.survivors }}"
  loop_control:
    loop_var: _assent_survivor

# txadmin compares a file only with a node, so the headers decide between the files that no survivor has beaten.
- name: Take the newest ledger
  vars:
    _assent_newest: "{{ _assent_ledgers | sort(attribute='order') | last }}"
  block:
    - name: Stop if there is no ledger
      ansible.builtin.fail:
        msg: >-
          No machine has a node's data or a backup, and {{ assent_folders }} has no assent.backup. Name a backup with
          -e assent_backup=FILE, such as a copy of a machine's /var/backups/assent/assent.backup.
      when: _assent_ledgers == []

    - name: Keep it as ledger.backup
      ansible.builtin.copy:
        src: "{{ _assent_restore_dir }}/{{ _assent_newest.file }}"
        dest: "{{ _assent_restore_dir }}/ledger.backup"
        mode: "0600"
      delegate_to: localhost
      become: false

    - name: Add it to the plan
      ansible.builtin.set_fact:
        _assent_restore_plan: >-
          {{ _assent_restore_plan
             | combine({'ledger': _assent_newest.origin, 'unconfirmed': _assent_unconfirmed | default([])}) }}

    - name: Show the choice
      ansible.builtin.debug:
        msg: Restoring {{ _assent_newest.origin }}, which is the newest ledger.

- name: Make the fetched files private
  ansible.builtin.file:
    path: "{{ _assent_restore_dir }}"
    mode: go=
    recurse: true
  delegate_to: localhost
  become: false

- name: Check that this machine's coordinator can read it
  ansible.builtin.import_tasks: copy_ledger.yml

- name: Record the plan
  ansible.builtin.copy:
    content: "{{ _assent_restore_plan | to_nice_json | string }}\n"
    dest: "{{ _assent_item }}"
    mode: "0600"
  loop: ["{{ _assent_restore_dir }}/steps/ledger", "{{ _assent_restores }}/unfinished"]
  loop_control:
    loop_var: _assent_item
  delegate_to: localhost
  become: false
