# Runs "txadmin restore" with _assent_restore_arguments, and with the folder if the machine is blank. Sets
# _assent_restore_answer to its JSON, and _assent_restore_text to what it says.

- name: Run txadmin restore
  block:
    - name: Bring the folder
      when: _assent_is_blank
      block:
        - name: Make a place for the folder
          ansible.builtin.file:
            path: "{{ _assent_own_folder }}"
            state: directory
            mode: "0700"
        - name: Copy the folder
          ansible.builtin.copy:
            content: "{{ lookup('file', _assent_saved_folder ~ '/join.json') | string }}"
            dest: "{{ _assent_own_folder }}/join.json"
            mode: "0600"
          no_log: true

    # A dry run is repeated, because the survivors' nodes may still be starting.
    - name: Run the command
      ansible.builtin.command:
        argv: >-
          {{ ['txadmin', '--json', 'restore'] + (['--folder', _assent_own_folder] if _assent_is_blank else [])
             + _assent_restore_arguments | default([]) }}
      register: _assent_restore_run
      until: _assent_restore_run.rc == 0 or _assent_is_dry_run is not defined or _assent_restore_run.attempts > 3
      retries: 4
      delay: 3
      changed_when: _assent_is_dry_run is not defined
      failed_when: false
  always:
    - name: Delete the copy of the folder
      ansible.builtin.file:
        path: "{{ _assent_own_folder }}"
        state: absent
      changed_when: false
      when: _assent_is_blank

- name: Stop if txadmin has refused or failed
  ansible.builtin.fail:
    msg: "{{ _assent_restore_run.stderr | default(_assent_restore_run.msg, true) }}"
  when: _assent_restore_run.rc not in [0, 3]

- name: Show what txadmin says
  ansible.builtin.debug:
    msg: "{{ _assent_restore_run.stderr }}"

- name: Note its answer
  ansible.builtin.set_fact:
    _assent_restore_answer: "{{ _assent_restore_run.stdout | from_json }}"
    _assent_restore_text: "{{ _assent_restore_run.stderr }}"

- name: Complete a machine that was blank
  when: _assent_restore_answer.node is defined
  block:
    # If the folder is older than the inventory, this record differs from it, and assent.yml catches up.
    - name: Restore the record of the last run
      ansible.builtin.copy:
        content: "{{ lookup('file', _assent_saved_folder ~ '/record', errors='ignore') or '' }}\n"
        dest: "{{ _assent_record }}"
        mode: "0600"
        force: false
      no_log: true
    - name: Give the application its key
      ansible.builtin.file:
        path: /etc/assent/app.key
        owner: "{{ assent_app_key_owner }}"
      when: assent_app_key_owner is defined
    - name: Note that the machine has its files
      ansible.builtin.set_fact:
        _assent_is_blank: false
