# Stops before the first change if the run could not finish, because half of a new password is worse than none.

- name: Stop if a machine has dropped out meanwhile
  ansible.builtin.assert:
    that: _assent_machines | reject('in', ansible_play_hosts) | list == _assent_missing
    fail_msg: A step has failed, so nothing was changed. Correct the cause above, and run the playbook again.
    quiet: true
  run_once: true

# A missing machine's agent would register a removed database again. A restarting coordinator needs all others.
- name: Stop if a change needs a missing machine
  ansible.builtin.assert:
    that: _assent_missing == [] or _assent_changes == []
    fail_msg: >-
      These changes need all machines: {{ _assent_changes | join(', ') }}. Nothing was changed. Start or replace
      {{ _assent_missing | join(', ') }}, or leave them out of the inventory for now.
    quiet: true
  vars:
    _assent_changes: >-
      {{ _assent_to_unregister | map('regex_replace', '^', 'remove ') | list
         + (['packages'] if _assent_voting | map('extract', hostvars, '_assent_needs_packages') is any else [])
         + (['tls'] if assent_tls is defined and _assent_group_tls_modes != [assent_tls] else [])
         + _assent_voting | map('extract', hostvars, '_assent_differences') | flatten
           | select('in', ['metrics', 'addresses']) | unique | list }}
  run_once: true

- name: Stop if an absent database cannot be drained
  ansible.builtin.assert:
    that: _assent_down == []
    fail_msg: >-
      No agent reaches {{ _assent_down | join(', ') }}, so prepared branches there could not be finished. Nothing was
      changed. Start the server. Only if the database is gone for good, write "drain: false" below "state: absent".
    quiet: true
  vars:
    _assent_down: >-
      {{ _assent_resources | rejectattr('up') | rejectattr('drain', '==', 'drained') | map(attribute='resource')
         | select('in', _assent_to_drain) | list }}
  run_once: true
