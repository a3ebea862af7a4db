# Moves the machine's own folder to your side, and leaves no folder on the machine. The earlier saved folder stays if
# the machine may be half changed, or may be an old copy.

- name: Save and fetch the folder
  block:
    - name: Read the machine again
      ansible.builtin.import_tasks: read_machine.yml

    # A machine that still differs may have failed in an earlier run.
    - name: Save a member's folder
      when:
        - _assent_has_data and _assent_failure is not defined and not _assent_is_older_than_backup
        - _assent_failures == [] or _assent_differences == [] or (_assent_saved_folder ~ '/join.json') is not exists
      block:
        - name: Ask the leader about the node
          ansible.builtin.command: txadmin --json --timeout 30s node list
          register: _assent_nodes_now
          changed_when: false

        - name: Save the folder of a live voter
          ansible.builtin.include_tasks: fetch_folder.yml
          vars:
            _assent_examined_nodes: "{{ (_assent_nodes_now.stdout | from_json).nodes }}"
          when: >-
            _assent_node | int in _assent_examined_nodes | selectattr('alive') | rejectattr('role', '==', 'catching up')
                                 | map(attribute='node') | reject('in', _assent_old_copies) | list
  always:
    # After an unfinished run, the inviter may have the only copy of a new machine's keys.
    - name: Delete the folders on the machine
      ansible.builtin.file:
        path: "{{ _assent_own_folder | dirname if _assent_failures + _assent_missing == [] else _assent_own_folder }}"
        state: absent
      changed_when: false

    - name: Look for the folders that remain
      ansible.builtin.shell: ls -d {{ _assent_own_folder | dirname }}/*/ 2>/dev/null || true
      register: _assent_remaining
      changed_when: false
      when: _assent_failures + _assent_missing != []

    - name: Name the folders that remain
      ansible.builtin.include_tasks: warn.yml
      vars:
        _assent_warning: >-
          These secret folders remain on {{ inventory_hostname }}: {{ _assent_remaining.stdout_lines | join(', ') }}.
          They control the group and its databases. The next run that succeeds deletes them.
      when: _assent_remaining.stdout_lines | default([]) != []

    - name: Say that the folder was not saved
      ansible.builtin.include_tasks: warn.yml
      vars:
        _assent_warning: >-
          This run has not saved the folder of {{ inventory_hostname }}, because
          {{ 'the group is older than its backup' if _assent_is_older_than_backup
             else 'the machine is unfinished' if _assent_failures else 'its node is not a live voter' }}. An earlier saved
          folder stays as it is.
      when: _assent_has_data and not _assent_is_saved | default(false)
