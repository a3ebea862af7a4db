# Confirms the restore, and carries out the decisions that a committed branch or an agent's remembered order proves.
# Sets _assent_left to txadmin's list of the others, and _assent_must_stop if one of them needs the operator.

- name: Confirm that the old group is gone
  ansible.builtin.command: txadmin --timeout 30s confirm-restore --yes
  register: _assent_confirmation
  changed_when: "'confirmed' not in _assent_steps"
  failed_when: false

- name: Stop if the restored group has no leader
  ansible.builtin.fail:
    msg: >-
      The restored group has not answered, and this playbook never restores twice. Start the machines that have joined
      it, and run "txadmin doctor" here. If they are lost too, make sure that they stay off, delete
      {{ _assent_restores }}/unfinished, and begin a new restore. {{ _assent_confirmation.stderr }}
  when: _assent_confirmation.rc != 0

- name: Record the confirmation
  ansible.builtin.include_tasks: mark.yml
  vars:
    _assent_mark: confirmed

# The two waits only gather evidence. If they end without it, the transactions remain.
- name: Wait until the surviving agents have connected
  ansible.builtin.command: txadmin --json resources
  register: _assent_now
  until: >-
    _assent_now.rc != 0 or _assent_surviving | reject('in', _assent_connected) | list == [] or _assent_now.attempts > 10
  retries: 11
  delay: 2
  changed_when: false
  vars:
    _assent_surviving: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('_assent_has_old_agent')
         | map(attribute='_assent_found_agent_name') | select | list }}
    _assent_connected: >-
      {{ (_assent_now.stdout | from_json).resources | map(attribute='served_by') | flatten
         | selectattr('state', 'in', ['serving', 'spare']) | map(attribute='agent') | list }}

- name: Wait until all resources answer, and no transaction is too young for advice
  ansible.builtin.command: txadmin --json resolve --all
  register: _assent_listed
  until: _assent_listed.rc != 3 or not _assent_must_wait or _assent_listed.attempts > 10
  retries: 11
  delay: 2
  changed_when: false
  failed_when: _assent_listed.rc not in [0, 3]
  vars:
    _assent_advice: "{{ _assent_listed.stdout | from_json }}"
    _assent_must_wait: >-
      {{ _assent_advice.unanswered != [] or 'wait' in _assent_advice.transactions | map(attribute='action') | list }}

- name: Run txadmin resolve --all --proven
  ansible.builtin.command: txadmin resolve --all --proven --yes
  register: _assent_resolved
  changed_when: true
  failed_when: _assent_resolved.rc not in [0, 3]
  when: _assent_listed.rc != 0

- name: Show what it has resolved
  ansible.builtin.debug:
    msg: "{{ _assent_resolved.stdout }}"
  when: _assent_resolved.stdout | default('') != ''

- name: List what is left
  ansible.builtin.command: txadmin --json resolve --all
  register: _assent_listed
  changed_when: false
  failed_when: _assent_listed.rc not in [0, 3]

# The advice "forget" is for a record without a prepared branch. It holds no lock, and needs no agent's memory.
- name: Note whether the operator must decide
  ansible.builtin.set_fact:
    _assent_left: "{{ _assent_advice }}"
    _assent_must_stop: >-
      {{ _assent_advice.unanswered + _assent_advice.transactions | rejectattr('action', '==', 'forget') | list != [] }}
  vars:
    _assent_advice: "{{ _assent_listed.stdout | from_json }}"
