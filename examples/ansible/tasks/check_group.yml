# Stops unless the group works, or does not exist yet. Chooses the inviter.

- name: Find the saved folders
  ansible.builtin.find:
    paths: "{{ assent_folders | expanduser }}"
    patterns: join.json
    recurse: true
    follow: true
  delegate_to: localhost
  become: false
  run_once: true
  register: _assent_found
  when: assent_folders | expanduser is directory

- name: Sort the machines
  ansible.builtin.set_fact:
    _assent_saved: >-
      {{ _assent_found.files | default([]) | map(attribute='path') | map('dirname') | map('basename') | list }}
    _assent_missing: "{{ _assent_machines | reject('in', ansible_play_hosts) | list }}"
    _assent_members: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('_assent_has_data')
         | map(attribute='inventory_hostname') | list }}

# A blank machine without a saved folder is new, and does not count. Neither does a new group, which has no folders.
- name: Stop if a majority is missing or blank
  ansible.builtin.assert:
    that: 2 * _assent_members | length > _assent_expected | length or _assent_saved + _assent_missing == []
    fail_msg: >-
      Only {{ _assent_members | length }} of {{ _assent_expected | length }} machines answer and have their data, so
      nothing was changed. {{ 'Leave out --limit, or start' if ansible_limit is defined else 'Start' }} the others:
      {{ _assent_expected | reject('in', _assent_members) | join(', ') }}. {% if _assent_saved %}If they are lost, run
      restore.yml: see "Recover from a lost majority" in the manual. A new group needs another directory in
      assent_folders.{% endif %}
    quiet: true
  vars:
    _assent_expected: >-
      {{ (_assent_members + _assent_missing + _assent_saved | select('in', _assent_machines) | list) | unique | list
         or _assent_saved }}
  run_once: true

- name: Ask the leader
  ansible.builtin.command: txadmin --json --timeout 30s {{ _assent_item }}
  loop: [resources, node list]
  loop_control:
    loop_var: _assent_item
  when: _assent_has_data
  register: _assent_answers
  changed_when: false
  failed_when: false
  check_mode: false

- name: Note whether the leader has answered
  ansible.builtin.set_fact:
    _assent_has_leader: "{{ _assent_answers.results | map(attribute='rc', default=1) | list == [0, 0] }}"

- name: Stop if the group has no leader
  ansible.builtin.assert:
    that: _assent_members == [] or _assent_members | map('extract', hostvars, '_assent_has_leader') is any
    fail_msg: >-
      No leader answers on {{ _assent_members | join(', ') }}, so nothing was changed. Start the coordinators, and run
      "txadmin doctor" there. If a majority is lost, see "Recover from a lost majority" in the manual.
    quiet: true
  run_once: true

- name: Note the nodes and the resources
  ansible.builtin.set_fact:
    _assent_resources: >-
      {{ (_assent_leader_answers[0].stdout | from_json).resources if _assent_leader_answers else [] }}
    _assent_listed_nodes: "{{ (_assent_leader_answers[1].stdout | from_json).nodes if _assent_leader_answers else [] }}"
  vars:
    _assent_leader_answers: >-
      {{ _assent_members | map('extract', hostvars) | selectattr('_assent_has_leader')
         | map(attribute='_assent_answers.results') | first | default([]) }}

# Its settings are as old as its data, so the saved folder must take their place.
- name: Stop if a machine is an old copy
  ansible.builtin.assert:
    that: not _assent_has_data or _assent_node | int not in _assent_old_copies
    fail_msg: >-
      The node on {{ inventory_hostname }} is an old copy, as after a start from an image. Nothing was changed, and the
      saved folder stays. Run this on {{ inventory_hostname }}, and then the playbook again, which replaces the node:
      sudo systemctl stop txcoordd && sudo mv -T {{ _assent_found_data_dir | quote }}
      {{ (_assent_found_data_dir ~ '.old') | quote }}
    quiet: true
  vars:
    _assent_examined_nodes: "{{ _assent_listed_nodes }}"
  any_errors_fatal: true

- name: Note whether the machine has a vote
  ansible.builtin.set_fact:
    _assent_is_voter: "{{ _assent_has_data and _assent_node | int in _assent_voters }}"

# Each other voter must belong to a missing machine, or to one that its saved folder will replace.
- name: Stop if the inventory lacks a voter
  ansible.builtin.assert:
    that: _assent_strangers | length <= _assent_excused | length
    fail_msg: >-
      The group's nodes {{ _assent_strangers | join(', ') }} run on none of the inventory's machines, and no saved
      folder can replace them. Nothing was changed. List their machines, or remove them as in "Use new keys" of the
      manual's section "Replace a machine".
    quiet: true
  vars:
    _assent_excused: >-
      {{ _assent_machines | reject('in', _assent_voting) | select('in', _assent_missing + _assent_saved) | list }}
    _assent_known: "{{ _assent_voting | map('extract', hostvars, '_assent_node') | map('int') | list }}"
    _assent_strangers: "{{ _assent_voters | reject('in', _assent_known) | list }}"
  run_once: true

# A member that has missed a run must not invite, because it would spread its old passwords.
- name: Choose the inviter
  ansible.builtin.set_fact:
    _assent_inviter: >-
      {{ _assent_candidates[_assent_lags.index(_assent_lags | min)] if _assent_candidates else _assent_machines[0] }}
  vars:
    _assent_candidates: >-
      {{ _assent_voting | map('extract', hostvars) | selectattr('_assent_has_leader')
         | map(attribute='inventory_hostname') | list }}
    _assent_lags: "{{ _assent_candidates | map('extract', hostvars, '_assent_differences') | map('length') | list }}"

- name: Let the inviter go first
  ansible.builtin.group_by:
    key: assent_inviters
  when: _assent_is_inviter
  changed_when: false
