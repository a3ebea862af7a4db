# Only a blank machine gets the packages, because an upgrade would restart a surviving agent.

- name: Install the packages
  when: _assent_is_blank
  block:
    - name: Bring the packages
      ansible.builtin.include_tasks: ../bring_packages.yml
    - name: Install them
      ansible.builtin.include_tasks: ../install.yml
      when: _assent_needs_packages

- name: Note that the machine has its packages
  ansible.builtin.set_fact:
    _assent_needs_packages: false

# With this setting from an interrupted run, the node would refuse to start.
- name: Delete the setting restore
  ansible.builtin.lineinfile:
    path: /etc/assent/txcoordd.conf
    regexp: '^[^#\w]*restore[ \t]*='
    state: absent

- name: Delete a copy of the ledger that an interrupted run has left
  ansible.builtin.file:
    path: /etc/assent/restore
    state: absent
  when: _assent_is_first and 'log' in _assent_steps

- name: Start a survivor's node for the salvage, or a node of the restored group
  when: _assent_has_data and _assent_status == {} and (not _assent_resumes or _assent_has_new_data)
  block:
    - name: Start txcoordd
      ansible.builtin.systemd:
        name: txcoordd
        state: started
        no_block: true # it is ready only when its group has a leader

    - name: Wait for its answer
      ansible.builtin.include_tasks: ask_node.yml
      vars:
        _assent_tries: 10

    - name: Stop if a survivor does not answer
      ansible.builtin.fail:
        msg: >-
          This machine has a node's data, but the node does not answer. Find the cause with "journalctl -u txcoordd". If
          the data is damaged or an old copy, stop the node, move {{ _assent_found_data_dir }} away, and add the machine
          to assent_lost. txadmin reports: {{ _assent_status_answer.stderr }}
      when: _assent_status == {} and not _assent_resumes
