# Makes a group of three or five machines match inventory.yml. See README.md.
#
# A failed step stops the changes on all machines, but not the playbook, so that the last play still saves the folders
# and runs doctor. Only a failed upgrade ends it at once. Differences are hidden, because the files hold secrets.

- name: Compare the machines with the inventory
  hosts: assent
  become: true
  diff: false
  gather_facts: false
  vars_files: vars.yml
  tasks:
    - name: Check the inventory
      ansible.builtin.import_tasks: tasks/check_inventory.yml
    # This playbook would restart a surviving agent, which then forgets the lost group's orders.
    - name: Stop during a restore
      ansible.builtin.assert:
        that: (assent_folders | expanduser ~ '/restore/unfinished') is not exists
        fail_msg: >-
          A restore is unfinished, so nothing was changed. Repeat your command with restore.yml until it succeeds.
        quiet: true
      run_once: true
    - name: Reach the machine
      ansible.builtin.ping:
    - name: Read the machine
      ansible.builtin.import_tasks: tasks/read_machine.yml
    - name: Finish an interrupted upgrade
      ansible.builtin.import_tasks: tasks/upgrade/resume.yml
    - name: Check the group
      ansible.builtin.import_tasks: tasks/check_group.yml
    - name: Fetch a backup before any change
      ansible.builtin.include_tasks: tasks/try_backup.yml
      when: _assent_is_inviter and _assent_has_leader and not ansible_check_mode
    - name: Bring the packages
      ansible.builtin.import_tasks: tasks/bring_packages.yml
    - name: Compare the files
      ansible.builtin.import_tasks: tasks/compare_files.yml
    - name: Check the changes
      ansible.builtin.import_tasks: tasks/check_changes.yml
    - name: Show what differs
      ansible.builtin.debug:
        msg: "{{ _assent_shown_plan }}"
      vars:
        _assent_shown_plan: >-
          {{ _assent_plan + (['SQL scripts'] if _assent_is_inviter and _assent_scripts_are_due
                                                and _assent_runs_scripts else []) }}
      changed_when: ansible_check_mode
      when: _assent_shown_plan | length > 0
    # A blank machine gets the new release, so it can join only after this.
    - name: Upgrade all machines together
      ansible.builtin.include_tasks: tasks/upgrade.yml
      when: ansible_play_hosts | map('extract', hostvars, '_assent_needs_upgrade') is any

# This comes before other changes, because a whole group can then restart one machine at a time.
- name: Replace blank machines
  hosts: assent
  serial: 1
  become: true
  diff: false
  gather_facts: false
  vars_files: vars.yml
  tasks:
    - name: Replace the machine
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: replace.yml
      when: _assent_may_change and _assent_needs_replacing

- name: Change one machine at a time
  hosts: assent_inviters:assent # the inviter goes first
  serial: 1
  become: true
  diff: false
  gather_facts: false
  vars_files: vars.yml
  tasks:
    - name: Change the machine
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: change.yml
      when: _assent_may_change

# A machine that joins inherits the group's mode, so this comes after all have joined.
- name: Change the mode of TLS on one machine at a time
  hosts: assent
  serial: 1
  become: true
  diff: false
  gather_facts: false
  vars_files: vars.yml
  tasks:
    - name: Change the mode
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: tls.yml
      when: _assent_may_change and _assent_needs_tls

- name: Save the folders and a backup, and examine the group
  hosts: assent
  become: true
  diff: false
  gather_facts: false
  vars_files: vars.yml
  tasks:
    - name: Remove the absent databases from the group
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: unregister.yml
      when: _assent_may_change and _assent_is_inviter and _assent_to_unregister | length > 0
    - name: Run the SQL scripts of a new release
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: scripts.yml
      when: _assent_may_change and _assent_is_inviter and _assent_scripts_are_due
    - name: Save the machine's folder
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: save.yml
      when: not ansible_check_mode
    # A saved machine is a live voter, whereas the inviter may have failed.
    - name: Fetch a backup with the changes
      ansible.builtin.include_tasks: tasks/try_backup.yml
      when: inventory_hostname in _assent_saved_now[:1]
    - name: Examine the group
      ansible.builtin.include_tasks: tasks/doctor.yml
      when: _assent_is_inviter
