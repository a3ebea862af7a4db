# Checks that the machines are as the last run has left them, and chooses the one that runs txadmin.

- name: Note whose data the machine has
  ansible.builtin.set_fact:
    _assent_has_returned: >-
      {{ _assent_has_data and 'joining-' ~ inventory_hostname not in _assent_steps
         and ('stopped' in _assent_steps or inventory_hostname not in _assent_restore_plan.survivors) }}
    _assent_is_restored: "{{ _assent_has_new_data }}"

- name: Check the machines
  run_once: true
  vars:
    _assent_returned: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('_assent_has_returned')
         | map(attribute='inventory_hostname') | list }}
    _assent_restored: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('_assent_is_restored')
         | map(attribute='inventory_hostname') | list }}
    _assent_first: "{{ _assent_restore_plan.first }}"
    _assent_needed: >-
      {{ ([] if 'log' in _assent_steps else [_assent_first])
         + ([] if 'stopped' in _assent_steps else _assent_restore_plan.survivors) }}
  block:
    - name: Stop if a lost machine has returned
      ansible.builtin.assert:
        that: _assent_returned == []
        fail_msg: >-
          {{ _assent_returned | join(', ') }} has returned with the data of the old group, which must never run again.
          This run has changed nothing. Stop txcoordd there, and move its data directory away.
        quiet: true

    - name: Stop if a necessary machine does not answer
      ansible.builtin.assert:
        that: _assent_needed | select('in', _assent_missing) | list == []
        fail_msg: >-
          The restore needs {{ _assent_needed | select('in', _assent_missing) | join(', ') }} to go on. Start it, and
          run the same command again. If it is lost too, delete {{ _assent_restores }}/unfinished, and begin a new
          restore.
        quiet: true

    # The copy of the ledger stays until the step `log`. Without it, the machine was wiped, perhaps after it had served.
    - name: Stop if the restored node is gone
      ansible.builtin.assert:
        that: >-
          _assent_restored != [] or 'joining-' ~ _assent_first not in _assent_steps
          or ('log' not in _assent_steps and hostvars[_assent_first]._assent_has_ledger_copy)
        fail_msg: >-
          An earlier run has restored the group on {{ _assent_first }}, but no machine with its data answers. This
          playbook never restores twice, because the restored group may have made decisions. Start {{ _assent_first }}.
          If it is lost too, make sure that it stays off, delete {{ _assent_restores }}/unfinished, and begin a new
          restore.
        quiet: true

    - name: Choose the machine that runs txadmin
      ansible.builtin.set_fact:
        _assent_inviter: >-
          {{ _assent_first if _assent_first in _assent_restored or _assent_restored == [] else _assent_restored[0] }}

    - name: Show the plan
      ansible.builtin.debug:
        msg: >-
          The restore {{ _assent_restore_plan.name }} goes on. Not joined yet:
          {{ _assent_not_joined | join(', ') or 'none' }}.
      changed_when: ansible_check_mode
