# Salvages the log of _assent_survivor. It replaces the files in _assent_ledgers if txadmin finds it as new as all of
# them. Otherwise the newer files stay.

- name: Salvage the log of {{ _assent_survivor }}
  delegate_to: "{{ _assent_survivor }}"
  vars:
    _assent_txadmin: [txadmin, --json, --timeout, 2min, --coordinators, "{{ hostvars[_assent_survivor]._assent_asked_address }}"]
    _assent_file: "{{ _assent_survivor }}-salvaged.backup"
    # txadmin refuses with the code -18 if the file is newer. Status 1 alone could also be a full disk.
    _assent_newer: "{{ _assent_compared.results | selectattr('stdout', 'search', '\"code\":\\s*-18\\b') | list }}"
  block:
    - name: Make a temporary directory
      ansible.builtin.tempfile:
        state: directory
      register: _assent_scratch

    - name: Run txadmin backup --salvage
      ansible.builtin.command:
        argv: "{{ _assent_txadmin + ['backup', _assent_scratch.path ~ '/' ~ _assent_file, '--salvage'] }}"
      register: _assent_salvage
      changed_when: false

    - name: Copy the other ledgers there
      ansible.builtin.copy:
        src: "{{ _assent_restore_dir }}/{{ _assent_item.file }}"
        dest: "{{ _assent_scratch.path }}/"
        mode: "0600"
      loop: "{{ _assent_ledgers }}"
      loop_control:
        loop_var: _assent_item
        label: "{{ _assent_item.origin }}"

    - name: Compare the log with each of them
      ansible.builtin.command:
        argv: >-
          {{ _assent_txadmin + ['backup', _assent_item.file ~ '.new', '--salvage', '--previous', _assent_item.file] }}
        chdir: "{{ _assent_scratch.path }}"
      loop: "{{ _assent_ledgers }}"
      loop_control:
        loop_var: _assent_item
        label: "{{ _assent_item.origin }}"
      register: _assent_compared
      changed_when: false
      failed_when: false

    # A node that this run has started may have found a leader by now.
    - name: Ask the node once more
      ansible.builtin.command:
        argv: "{{ _assent_txadmin + ['status'] }}"
      register: _assent_later
      changed_when: false

    - name: Stop if it has a leader
      ansible.builtin.fail:
        msg: The node on {{ _assent_survivor }} now has a leader, so the group needs no restore. Run assent.yml instead.
      when: (_assent_later.stdout | from_json).leader | default('', true) != ''

    - name: Stop if a comparison has failed
      ansible.builtin.fail:
        msg: >-
          txadmin cannot compare {{ _assent_failed[0]._assent_item.origin }}. If it is damaged, move it away.
          {{ _assent_failed[0].stderr }}
      vars:
        _assent_failed: >-
          {{ _assent_compared.results | rejectattr('rc', '==', 0) | reject('in', _assent_newer) | list }}
      when: _assent_failed != []

    - name: Show why a file is better than the log
      ansible.builtin.debug:
        msg: "{{ _assent_item.stderr }}"
      loop: "{{ _assent_newer }}"
      loop_control:
        loop_var: _assent_item
        label: "{{ _assent_item._assent_item.origin }}"

    - name: Fetch the salvaged ledger
      ansible.builtin.fetch:
        src: "{{ _assent_scratch.path }}/{{ _assent_file }}"
        dest: "{{ _assent_restore_dir }}/{{ _assent_file }}"
        flat: true

    - name: Keep the newer ledgers, and the unconfirmed decisions
      ansible.builtin.set_fact:
        _assent_ledgers: >-
          {{ _assent_newer | map(attribute='_assent_item') | list
             or [{'file': _assent_file, 'origin': 'the log of ' ~ _assent_survivor, 'order': ''}] }}
        _assent_unconfirmed: >-
          {{ _assent_unconfirmed | default([]) + [_assent_answer.salvage | combine({'machine': _assent_survivor})] }}
      vars:
        _assent_answer: "{{ _assent_salvage.stdout | from_json }}"
  always:
    - name: Delete the temporary directory
      ansible.builtin.file:
        path: "{{ _assent_scratch.path }}"
        state: absent
      changed_when: false
      when: _assent_scratch.path is defined
