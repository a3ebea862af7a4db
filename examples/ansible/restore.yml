# Restores a group that has lost a majority of its machines. See docs/operations/recover.md.
#
#     ansible-playbook restore.yml -e assent_lost=m1,m2
#
# It installs the packages, copies folders and backups, and runs "txadmin restore" on each machine. The same command goes
# on after an interruption. As in assent.yml, a failed step stops the changes on all machines, but not the playbook.

- name: Restore the group on one machine
  hosts: assent
  become: true
  diff: false
  gather_facts: false
  vars_files: [vars.yml, vars-restore.yml]
  tasks:
    - name: Check the inventory
      ansible.builtin.import_tasks: tasks/check_inventory.yml
    - name: Reach the machine
      ansible.builtin.ping:
    - name: Read the machine
      ansible.builtin.import_tasks: tasks/read_machine.yml
    - name: Make a plan, or read that of an earlier run
      ansible.builtin.import_tasks: tasks/restore/plan.yml
    - name: Prepare the machine
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: restore/prepare.yml
      when: _assent_may_restore
    - name: Copy the backups to the first machine
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: restore/copy_backups.yml
      when: _assent_may_restore and _assent_is_inviter and not _assent_resumes
    - name: Restore the first node
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: restore/first_node.yml
      when: _assent_may_restore and _assent_is_inviter

- name: Add one machine at a time
  hosts: assent
  serial: 1
  become: true
  diff: false
  gather_facts: false
  vars_files: [vars.yml, vars-restore.yml]
  tasks:
    - name: Join the restored group
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: restore/run.yml
      when: _assent_may_restore and not _assent_is_inviter

- name: Save a backup and the folders, and report
  hosts: assent
  become: true
  diff: false
  gather_facts: false
  vars_files: [vars.yml, vars-restore.yml]
  tasks:
    - name: Ask what is left
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: restore/run.yml
      when: _assent_may_restore and _assent_is_inviter
    - name: Fetch a backup of the restored group
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: fetch_backup.yml
      when: _assent_may_restore and _assent_is_inviter
    - name: Save the machine's folder
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: save.yml
      when: _assent_may_restore and _assent_is_complete
    - name: Report the result
      ansible.builtin.include_tasks: tasks/restore/report.yml
      when: not ansible_check_mode and not _assent_is_finished and inventory_hostname == _assent_reporter
