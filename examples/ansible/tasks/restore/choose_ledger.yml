# Gathers the backups on your side, lets txadmin compare them with each survivor's log, and records the plan.

- name: Make the restore's directory
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    mode: "0700"
  loop: ["{{ assent_restores }}", "{{ assent_restore_dir }}", "{{ assent_restore_dir }}/steps"]
  delegate_to: localhost
  become: false

- name: Gather the backups
  ansible.builtin.import_tasks: gather_backups.yml

- name: Salvage each survivor's log
  ansible.builtin.include_tasks: salvage.yml
  loop: "{{ assent_restore_plan.survivors }}"
  loop_control:
    loop_var: assent_survivor

# txadmin compares a file only with a node, so the headers decide between the files that no survivor has beaten.
- name: Take the newest ledger
  vars:
    newest: "{{ assent_ledgers | sort(attribute='order') | last }}"
  block:
    - name: Stop if there is no ledger
      ansible.builtin.fail:
        msg: >-
          No machine has a node's data or a backup, and {{ assent_folders }} has no assent.backup. Name a backup with
          -e assent_backup=FILE, such as a copy of a machine's /var/backups/assent/assent.backup.
      when: assent_ledgers == []

    - name: Keep it as ledger.backup
      ansible.builtin.copy:
        src: "{{ assent_restore_dir }}/{{ newest.file }}"
        dest: "{{ assent_restore_dir }}/ledger.backup"
        mode: "0600"
      delegate_to: localhost
      become: false

    - name: Add it to the plan
      ansible.builtin.set_fact:
        assent_restore_plan: >-
          {{ assent_restore_plan | combine({'ledger': newest.origin, 'unconfirmed': assent_unconfirmed | default([])}) }}

    - name: Show the choice
      ansible.builtin.debug:
        msg: Restoring {{ newest.origin }}, which is the newest ledger.

- name: Make the fetched files private
  ansible.builtin.file:
    path: "{{ assent_restore_dir }}"
    mode: go=
    recurse: true
  delegate_to: localhost
  become: false

- name: Check that this machine's coordinator can read it
  ansible.builtin.import_tasks: copy_ledger.yml

- name: Record the plan
  ansible.builtin.copy:
    content: "{{ assent_restore_plan | to_nice_json | string }}\n"
    dest: "{{ item }}"
    mode: "0600"
  loop: ["{{ assent_restore_dir }}/steps/ledger", "{{ assent_restores }}/unfinished"]
  delegate_to: localhost
  become: false
