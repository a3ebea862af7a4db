# Stops before the first change if the run could not finish, because half of a new password is worse than none.

- name: Stop if a machine has dropped out meanwhile
  ansible.builtin.assert:
    that: assent_machines | reject('in', ansible_play_hosts) | list == assent_missing
    fail_msg: A step has failed, so nothing was changed. Correct the cause above, and run the playbook again.
    quiet: true
  run_once: true

# A missing machine's agent would register a removed database again. A restarting coordinator needs all others.
- name: Stop if a change needs a missing machine
  ansible.builtin.assert:
    that: assent_missing == [] or changes == []
    fail_msg: >-
      These changes need all machines: {{ changes | join(', ') }}. Nothing was changed. Start or replace
      {{ assent_missing | join(', ') }}, or leave them out of the inventory for now.
    quiet: true
  vars:
    changes: >-
      {{ assent_to_unregister | map('regex_replace', '^', 'remove ') | list
         + (['packages'] if assent_voting | map('extract', hostvars, 'assent_needs_packages') is any else [])
         + (['tls'] if assent_tls is defined and assent_group_tls_modes != [assent_tls] else [])
         + (['metrics'] if 'metrics' in assent_voting | map('extract', hostvars, 'assent_differences') | flatten else []) }}
  run_once: true

- name: Stop if an absent database cannot be drained
  ansible.builtin.assert:
    that: down == []
    fail_msg: >-
      No agent reaches {{ down | join(', ') }}, so prepared branches there could not be finished. Nothing was changed.
      Start the server. Only if the database is gone for good, write "drain: false" below "state: absent".
    quiet: true
  vars:
    down: >-
      {{ assent_resources | rejectattr('up') | rejectattr('drain', '==', 'drained') | map(attribute='resource')
         | select('in', assent_to_drain) | list }}
  run_once: true
