# Moves the machine's own folder to your side, and leaves no folder on the machine.

- name: Save and fetch the folder
  block:
    - name: Read the machine again
      ansible.builtin.import_tasks: read_machine.yml

    - name: Count the members
      ansible.builtin.set_fact:
        assent_has_majority: >-
          {{ 2 * ansible_play_hosts | map('extract', hostvars, 'assent_has_data') | select | list | length
             > assent_machines | length }}

    # The first folders of an unfinished group would keep the next run from finishing it.
    - name: Save a member's folder
      when: assent_has_data and (assent_has_majority or assent_saved | length > 0)
      block:
        - name: Run txadmin setup --save
          ansible.builtin.command: txadmin setup --save
          changed_when: false

        - name: Fetch the folder
          ansible.builtin.slurp:
            src: "{{ assent_own_folder }}/join.json"
          register: assent_own
          no_log: true

        - name: Make a place for it on your side
          ansible.builtin.file:
            path: "{{ assent_saved_folder }}"
            state: directory
            mode: "0700"
          delegate_to: localhost
          become: false

        - name: Store it on your side
          ansible.builtin.copy:
            content: "{{ (assent_own.content | b64decode if item == 'join.json' else assent_recorded | join(newline)) | string }}"
            dest: "{{ assent_saved_folder }}/{{ item }}"
            mode: "0600"
          vars:
            newline: "\n"
          loop: [join.json, record]
          delegate_to: localhost
          become: false
          no_log: true
  always:
    # After an unfinished run, the inviter may have the only copy of a new machine's keys.
    - name: Delete the folders on the machine
      ansible.builtin.file:
        path: "{{ assent_own_folder | dirname if assent_failures + assent_missing == [] else assent_own_folder }}"
        state: absent
      changed_when: false
