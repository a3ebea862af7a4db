# Restores the group on this machine, or goes on with that.

- name: Restore the group
  when: not _assent_is_restored
  vars:
    _assent_other: "{{ _assent_restore_plan.survivors | reject('==', inventory_hostname) | first | default('') }}"
    _assent_other_salvage: "{{ _assent_restores }}/{{ _assent_other }}-{{ _assent_restore_plan.name }}.salvage"
  block:
    - name: Look for the copies of the backups
      ansible.builtin.stat:
        path: "{{ _assent_backup_copies }}"
      register: _assent_copies

    # Without them, the machine was wiped, perhaps after it had served.
    - name: Stop if they are gone
      ansible.builtin.fail:
        msg: >-
          An earlier run may have restored the group here, and this playbook never restores twice. If that machine is
          lost too, make sure that it stays off, delete {{ _assent_restores }}/unfinished, and begin a new restore.
      when: not _assent_copies.stat.exists

    - name: Retire the other survivor, in a group of five
      when: _assent_other != '' and _assent_other_salvage is not file
      delegate_to: "{{ _assent_other or inventory_hostname }}"
      block:
        - name: Run txadmin restore there
          ansible.builtin.command:
            argv: "{{ ['txadmin', '--json', 'restore'] + _assent_loss_arguments }}"
          register: _assent_retired
          changed_when: true
          failed_when: _assent_retired.rc != 3
        - name: Fetch its salvage
          ansible.builtin.fetch:
            src: "{{ (_assent_retired.stdout | from_json).salvage }}"
            dest: "{{ _assent_other_salvage }}"
            flat: true

    - name: Copy its salvage here
      ansible.builtin.copy:
        src: "{{ _assent_other_salvage }}"
        dest: "{{ _assent_backup_copies }}/"
        mode: "0600"
      when: _assent_other != ''

    - name: List the copies
      ansible.builtin.find:
        paths: "{{ _assent_backup_copies }}"
      register: _assent_copied_ledgers

    - name: Run txadmin restore with the backups
      ansible.builtin.include_tasks: run.yml
      vars:
        _assent_restore_arguments: "{{ _assent_backup_arguments + _assent_loss_arguments }}"

    - name: Fetch this machine's salvage
      ansible.builtin.fetch:
        src: "{{ _assent_restore_answer.salvage }}"
        dest: "{{ _assent_restores }}/"
        flat: true
      when: _assent_restore_answer.salvage is defined

    - name: Record that the group is restored
      ansible.builtin.copy:
        content: "{{ _assent_restore_answer.ledger }}\n"
        dest: "{{ _assent_restore_dir }}/restored"
        mode: "0600"
      delegate_to: localhost
      become: false
      when: _assent_restore_answer.node is defined

- name: Go on with the restored group
  ansible.builtin.include_tasks: run.yml
  when: _assent_restore_answer.node is not defined

- name: Delete the copies of the backups
  ansible.builtin.file:
    path: "{{ _assent_backup_copies }}"
    state: absent
