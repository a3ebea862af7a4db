# Restores a group that has lost a majority of its machines. See docs/operations/lost-majority.md.
#
#     ansible-playbook restore.yml -e assent_lost=m1,m2
#
# It records each step in assent_folders/restore, so the same command goes on after an interruption. As in assent.yml, a
# failed step stops the changes on all machines, but not the playbook.

- name: Check that the group needs a restore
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
    - name: Examine the machines and the record
      ansible.builtin.import_tasks: tasks/restore/examine.yml
    - name: Refuse while a leader answers
      ansible.builtin.import_tasks: tasks/restore/check_leader.yml
    - name: Plan a new restore
      ansible.builtin.include_tasks: tasks/restore/plan.yml
      when: not _assent_resumes and not _assent_is_finished
    - name: Check that the unfinished restore can go on
      ansible.builtin.include_tasks: tasks/restore/check_resume.yml
      when: _assent_resumes

- name: Restore one node, and resolve what is proven
  hosts: assent
  become: true
  diff: false
  gather_facts: false
  vars_files: [vars.yml, vars-restore.yml]
  tasks:
    - name: Install the packages on a blank machine, or start its node
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: restore/prepare.yml
      when: _assent_may_restore
    - name: Choose the newest ledger
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: restore/choose_ledger.yml
      when: _assent_may_restore and _assent_is_first and not _assent_resumes
    - name: Stop the old node, and set its data aside
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: restore/set_aside.yml
      when: >-
        _assent_may_restore and 'ledger' in _assent_steps and 'log' not in _assent_steps and not _assent_has_new_data
    - name: Restore the first node
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: restore/first_node.yml
      when: _assent_may_restore and _assent_is_first and 'log' not in _assent_steps
    - name: Resolve the transactions whose decision is proven
      ansible.builtin.include_tasks: tasks/step.yml
      vars:
        _assent_step: restore/resolve.yml
      when: _assent_may_restore and _assent_is_inviter

# Setup restarts the agent, which then forgets the lost group's orders.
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
        _assent_step: restore/add_node.yml
      when:
        - _assent_may_restore and hostvars[_assent_inviter]._assent_must_stop is defined
        - not _assent_has_data or 'joined-' ~ inventory_hostname not in _assent_steps
        - not (_assent_has_old_agent and hostvars[_assent_inviter]._assent_must_stop)

- name: Save a backup and the folders, and report
  hosts: assent
  become: true
  diff: false
  gather_facts: false
  vars_files: [vars.yml, vars-restore.yml]
  tasks:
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
