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
  register: assent_found
  when: assent_folders | expanduser is directory

- name: Sort the machines
  ansible.builtin.set_fact:
    assent_saved: >-
      {{ assent_found.files | default([]) | map(attribute='path') | map('dirname') | map('basename') | list }}
    assent_missing: "{{ assent_machines | reject('in', ansible_play_hosts) | list }}"
    assent_members: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('assent_has_data')
         | map(attribute='inventory_hostname') | list }}

# A blank machine without a saved folder is new, and does not count. Neither does a new group, which has no folders.
- name: Stop if a majority is missing or blank
  ansible.builtin.assert:
    that: 2 * assent_members | length > expected | length or assent_saved + assent_missing == []
    fail_msg: >-
      Only {{ assent_members | length }} of {{ expected | length }} machines answer and have their data, so nothing was
      changed. {{ 'Leave out --limit, or start' if ansible_limit is defined else 'Start' }} the others:
      {{ expected | reject('in', assent_members) | join(', ') }}.
      {% if assent_saved %}If they are lost, run restore.yml: see "Recover from a lost majority" in the manual.
      A new group needs another directory in assent_folders.{% endif %}
    quiet: true
  vars:
    expected: >-
      {{ (assent_members + assent_missing + assent_saved | select('in', assent_machines) | list) | unique | list
         or assent_saved }}
  run_once: true

- name: Ask the leader
  ansible.builtin.command: txadmin --json --timeout 30s {{ item }}
  loop: [resources, node list]
  when: assent_has_data
  register: assent_answers
  changed_when: false
  failed_when: false
  check_mode: false

- name: Note whether the leader has answered
  ansible.builtin.set_fact:
    assent_has_leader: "{{ assent_answers.results | map(attribute='rc', default=1) | list == [0, 0] }}"

- name: Stop if the group has no leader
  ansible.builtin.assert:
    that: assent_members == [] or assent_members | map('extract', hostvars, 'assent_has_leader') is any
    fail_msg: >-
      No leader answers on {{ assent_members | join(', ') }}, so nothing was changed. Start the coordinators, and run
      "txadmin doctor" there. If a majority is lost, see "Recover from a lost majority" in the manual.
    quiet: true
  run_once: true

- name: Note the nodes and the resources
  ansible.builtin.set_fact:
    assent_resources: "{{ (answers[0].stdout | from_json).resources if answers else [] }}"
    assent_listed_nodes: "{{ (answers[1].stdout | from_json).nodes if answers else [] }}"
  vars:
    answers: >-
      {{ assent_members | map('extract', hostvars) | selectattr('assent_has_leader')
         | map(attribute='assent_answers.results') | first | default([]) }}

# Its settings are as old as its data, so the saved folder must take their place.
- name: Stop if a machine is an old copy
  ansible.builtin.assert:
    that: not assent_has_data or assent_node | int not in assent_old_copies
    fail_msg: >-
      The node on {{ inventory_hostname }} is an old copy, as after a start from an image. Nothing was changed, and the
      saved folder stays. Run this on {{ inventory_hostname }}, and then the playbook again, which replaces the node:
      sudo systemctl stop txcoordd && sudo mv -T {{ assent_found_data_dir | quote }} {{ (assent_found_data_dir ~ '.old') | quote }}
    quiet: true
  vars:
    assent_examined_nodes: "{{ assent_listed_nodes }}"
  any_errors_fatal: true

- name: Note whether the machine has a vote
  ansible.builtin.set_fact:
    assent_is_voter: "{{ assent_has_data and assent_node | int in assent_voters }}"

# Each other voter must belong to a missing machine, or to one that its saved folder will replace.
- name: Stop if the inventory lacks a voter
  ansible.builtin.assert:
    that: strangers | length <= excused | length
    fail_msg: >-
      The group's nodes {{ strangers | join(', ') }} run on none of the inventory's machines, and no saved folder can
      replace them. Nothing was changed. List their machines, or remove them as in "Use new keys" of the manual's page
      "Replace a machine".
    quiet: true
  vars:
    excused: "{{ assent_machines | reject('in', assent_voting) | select('in', assent_missing + assent_saved) | list }}"
    known: "{{ assent_voting | map('extract', hostvars, 'assent_node') | map('int') | list }}"
    strangers: "{{ assent_voters | reject('in', known) | list }}"
  run_once: true

# A member that has missed a run must not invite, because it would spread its old passwords.
- name: Choose the inviter
  ansible.builtin.set_fact:
    assent_inviter: >-
      {{ candidates[lags.index(lags | min)] if candidates else assent_machines[0] }}
  vars:
    candidates: >-
      {{ assent_voting | map('extract', hostvars) | selectattr('assent_has_leader')
         | map(attribute='inventory_hostname') | list }}
    lags: "{{ candidates | map('extract', hostvars, 'assent_differences') | map('length') | list }}"

- name: Let the inviter go first
  ansible.builtin.group_by:
    key: assent_inviters
  when: assent_is_inviter
  changed_when: false
