# An interrupted upgrade may have left the group without a leader, so it must end before the group is checked.

- name: Look for an interrupted upgrade
  ansible.builtin.stat:
    path: "{{ _assent_upgrade_mark }}"
    get_checksum: false
  register: _assent_interrupted

- name: Finish the upgrade
  when: ansible_play_hosts | map('extract', hostvars, ['_assent_interrupted', 'stat', 'exists']) is any
  block:
    - name: Stop if the upgrade cannot go on
      ansible.builtin.assert:
        that: ansible_limit is not defined and not ansible_check_mode
        fail_msg: An upgrade is unfinished, so the daemons may be stopped. Run the playbook without --limit and --check.
        quiet: true
    - name: Bring the packages
      ansible.builtin.include_tasks: ../bring_packages.yml
    - name: Include the machines that have the new release, but may not run it yet
      ansible.builtin.set_fact:
        _assent_needs_upgrade: "{{ _assent_needs_upgrade or _assent_interrupted.stat.exists }}"
    - name: Upgrade the machines
      ansible.builtin.include_tasks: ../upgrade.yml
