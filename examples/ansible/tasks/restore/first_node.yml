# Starts the restored group, with one node. If an interrupted run has restored that node, it only repeats setup.

- name: Record that the old nodes are stopped
  ansible.builtin.include_tasks: mark.yml
  vars:
    _assent_mark: stopped

- name: Restore the ledger, and set the machine up
  block:
    - name: Let the node start from the ledger
      when: not _assent_has_data
      block:
        - name: Copy the ledger
          ansible.builtin.include_tasks: copy_ledger.yml
        - name: Write the setting restore
          ansible.builtin.lineinfile:
            path: /etc/assent/txcoordd.conf
            line: restore = /etc/assent/restore

    - name: Set the machine up
      ansible.builtin.include_tasks: add_node.yml
  always:
    - name: Delete the setting restore
      ansible.builtin.lineinfile:
        path: /etc/assent/txcoordd.conf
        regexp: '^[^#\w]*restore[ \t]*='
        state: absent

- name: Ask the restored node
  ansible.builtin.include_tasks: ask_node.yml
  vars:
    _assent_tries: 5

- name: Stop if it does not answer
  ansible.builtin.fail:
    msg: 'The restored node does not answer. Find the cause with "journalctl -u txcoordd".'
  when: _assent_status == {}

- name: Record the new log
  ansible.builtin.include_tasks: mark.yml
  vars:
    _assent_mark: log
    _assent_mark_text: "{{ _assent_log }}"

- name: Delete the copy of the ledger
  ansible.builtin.file:
    path: /etc/assent/restore
    state: absent
