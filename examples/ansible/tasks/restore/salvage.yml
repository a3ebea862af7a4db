# Salvages the log of assent_survivor. It replaces the files in assent_ledgers if txadmin finds it as new as all of them.
# Otherwise the newer files stay.

- name: Salvage the log of {{ assent_survivor }}
  delegate_to: "{{ assent_survivor }}"
  vars:
    txadmin: [txadmin, --json, --timeout, 2min, --coordinators, "{{ hostvars[assent_survivor].assent_asked_address }}"]
    file: "{{ assent_survivor }}-salvaged.backup"
    # txadmin refuses with the code -18 if the file is newer. Status 1 alone could also be a full disk.
    newer: "{{ assent_compared.results | selectattr('stdout', 'search', '\"code\":\\s*-18\\b') | list }}"
  block:
    - name: Make a temporary directory
      ansible.builtin.tempfile:
        state: directory
      register: assent_scratch

    - name: Run txadmin backup --salvage
      ansible.builtin.command:
        argv: "{{ txadmin + ['backup', assent_scratch.path ~ '/' ~ file, '--salvage'] }}"
      register: assent_salvage
      changed_when: false

    - name: Copy the other ledgers there
      ansible.builtin.copy:
        src: "{{ assent_restore_dir }}/{{ item.file }}"
        dest: "{{ assent_scratch.path }}/"
        mode: "0600"
      loop: "{{ assent_ledgers }}"
      loop_control:
        label: "{{ item.origin }}"

    - name: Compare the log with each of them
      ansible.builtin.command:
        argv: "{{ txadmin + ['backup', item.file ~ '.new', '--salvage', '--previous', item.file] }}"
        chdir: "{{ assent_scratch.path }}"
      loop: "{{ assent_ledgers }}"
      loop_control:
        label: "{{ item.origin }}"
      register: assent_compared
      changed_when: false
      failed_when: false

    # A node that this run has started may have found a leader by now.
    - name: Ask the node once more
      ansible.builtin.command:
        argv: "{{ txadmin + ['status'] }}"
      register: assent_later
      changed_when: false

    - name: Stop if it has a leader
      ansible.builtin.fail:
        msg: The node on {{ assent_survivor }} now has a leader, so the group needs no restore. Run assent.yml instead.
      when: (assent_later.stdout | from_json).leader | default('', true) != ''

    - name: Stop if a comparison has failed
      ansible.builtin.fail:
        msg: "txadmin cannot compare {{ failed[0].item.origin }}. If it is damaged, move it away. {{ failed[0].stderr }}"
      vars:
        failed: "{{ assent_compared.results | rejectattr('rc', '==', 0) | reject('in', newer) | list }}"
      when: failed != []

    - name: Show why a file is better than the log
      ansible.builtin.debug:
        msg: "{{ item.stderr }}"
      loop: "{{ newer }}"
      loop_control:
        label: "{{ item.item.origin }}"

    - name: Fetch the salvaged ledger
      ansible.builtin.fetch:
        src: "{{ assent_scratch.path }}/{{ file }}"
        dest: "{{ assent_restore_dir }}/{{ file }}"
        flat: true

    - name: Keep the newer ledgers, and the unconfirmed decisions
      ansible.builtin.set_fact:
        assent_ledgers: >-
          {{ newer | map(attribute='item') | list
             or [{'file': file, 'origin': 'the log of ' ~ assent_survivor, 'order': ''}] }}
        assent_unconfirmed: "{{ assent_unconfirmed | default([]) + [answer.salvage | combine({'machine': assent_survivor})] }}"
      vars:
        answer: "{{ assent_salvage.stdout | from_json }}"
  always:
    - name: Delete the temporary directory
      ansible.builtin.file:
        path: "{{ assent_scratch.path }}"
        state: absent
      changed_when: false
      when: assent_scratch.path is defined
