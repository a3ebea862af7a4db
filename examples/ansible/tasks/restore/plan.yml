# Compares assent_lost with the machines, and chooses the one that restores the group. It changes nothing.

- name: Look for the keys file, which a machine gets last
  ansible.builtin.stat:
    path: /etc/assent/keys
    get_checksum: false
  register: _assent_keys_file

- name: Sort the machines
  ansible.builtin.set_fact:
    _assent_missing: "{{ _assent_machines | reject('in', ansible_play_hosts) | list }}"
    _assent_members: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('_assent_has_data')
         | map(attribute='inventory_hostname') | list }}
    _assent_is_blank: "{{ 'identity' not in _assent_coordinator_settings or not _assent_keys_file.stat.exists }}"
    _assent_resumes: "{{ (_assent_restores ~ '/unfinished') is file }}"

- name: Read the plan of an earlier run
  ansible.builtin.set_fact:
    _assent_restore_plan: "{{ lookup('file', _assent_restores ~ '/unfinished') | from_json if _assent_resumes else {} }}"
    _assent_is_finished: >-
      {{ not _assent_resumes and (_assent_restores ~ '/finished') is file and _assent_members == _assent_machines }}

- name: Check the machines
  run_once: true
  when: not _assent_is_finished
  vars:
    _assent_lost_machines: "{{ _assent_machines | reject('in', _assent_members) | list }}"
    _assent_confirmed: "{{ assent_lost | default('') | string | regex_findall('[-._:A-Za-z0-9]+') }}"
    _assent_blank: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('_assent_is_blank')
         | map(attribute='inventory_hostname') | list }}
  block:
    - name: Stop if a machine is left out
      ansible.builtin.assert:
        that: ansible_limit is not defined
        fail_msg: A restore must see all machines. Leave out --limit.
        quiet: true

    - name: Stop if a majority has its data
      ansible.builtin.assert:
        that: _assent_resumes or 2 * _assent_members | length < _assent_machines | length
        fail_msg: >-
          {{ _assent_members | join(', ') }} still have their data, which is a majority, so nothing was changed. Start
          their coordinators, and run "txadmin doctor" there. To replace a lost machine, run assent.yml. If a node's
          data is damaged or an old copy, stop it and move its data directory away. It then counts as lost.
        quiet: true

    - name: Stop until the operator confirms the loss
      ansible.builtin.assert:
        that: _assent_resumes or _assent_confirmed | select('in', _assent_machines) | sort == _assent_lost_machines | sort
        fail_msg: >-
          These machines have no data, or do not answer: {{ _assent_lost_machines | join(', ') }}. Nothing was changed.
          If one of them can be started with its data, do that instead. Otherwise make sure that the lost machines stay
          off for good, because two groups would split each other's transactions. A machine that has lost only its data
          may keep running. To confirm that, add: -e assent_lost={{ _assent_lost_machines | join(',') }}
        quiet: true

    - name: Stop if a blank machine has no folder
      ansible.builtin.assert:
        that: (assent_folders | expanduser ~ '/' ~ _assent_item ~ '/join.json') is file
        fail_msg: >-
          {{ assent_folders }} has no saved folder for {{ _assent_item }}, so nothing was changed. Copy it there from
          your file backup.
        quiet: true
      loop: "{{ _assent_blank }}"
      loop_control:
        loop_var: _assent_item

    - name: Make a new plan
      ansible.builtin.set_fact:
        _assent_restore_plan:
          name: "{{ now(utc=true, fmt='%Y%m%dT%H%M%SZ') }}"
          lost: "{{ _assent_confirmed }}"
          survivors: "{{ _assent_members }}"
          first: "{{ (_assent_members + ansible_play_hosts | reject('in', _assent_blank) | list + _assent_blank)[0] }}"
      when: not _assent_resumes

    - name: Stop if the first machine does not answer
      ansible.builtin.assert:
        that: _assent_restore_plan.first not in _assent_missing
        fail_msg: >-
          The restore needs {{ _assent_restore_plan.first }} to go on. Start it, and run the same command again. If it
          is lost too, make sure that it stays off, and delete {{ _assent_restores }}/unfinished.
        quiet: true

    - name: Show the plan
      ansible.builtin.debug:
        msg: >-
          Lost: {{ _assent_restore_plan.lost | join(', ') }}. Survivors:
          {{ _assent_restore_plan.survivors | join(', ') or 'none' }}. The restored group starts on
          {{ _assent_restore_plan.first }}.
      changed_when: ansible_check_mode

- name: Note the first machine
  ansible.builtin.set_fact:
    _assent_inviter: "{{ _assent_restore_plan.first | default('') }}"

- name: Let txadmin check the plan
  ansible.builtin.command:
    argv: "{{ ['txadmin', 'restore', '--dry-run'] + _assent_loss_arguments }}"
  changed_when: false
  check_mode: false
  when: ansible_check_mode and _assent_is_inviter and _assent_has_data

- name: Say that nothing is left to do
  ansible.builtin.debug:
    msg: The last restore is finished, and all machines have their data. Use assent.yml from now on.
  when: _assent_is_finished
  run_once: true
