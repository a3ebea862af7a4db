# Checks that the machines are as the last run has left them, and chooses the one that runs txadmin.

- name: Note whose data the machine has
  ansible.builtin.set_fact:
    assent_has_returned: >-
      {{ assent_has_data and 'joining-' ~ inventory_hostname not in assent_steps
         and ('stopped' in assent_steps or inventory_hostname not in assent_restore_plan.survivors) }}
    assent_is_restored: "{{ assent_has_new_data }}"

- name: Check the machines
  run_once: true
  vars:
    present: "{{ ansible_play_hosts | map('extract', hostvars) | list }}"
    returned: "{{ present | selectattr('assent_has_returned') | map(attribute='inventory_hostname') | list }}"
    restored: "{{ present | selectattr('assent_is_restored') | map(attribute='inventory_hostname') | list }}"
    first: "{{ assent_restore_plan.first }}"
    needed: >-
      {{ ([] if 'log' in assent_steps else [first]) + ([] if 'stopped' in assent_steps else assent_restore_plan.survivors) }}
  block:
    - name: Stop if a lost machine has returned
      ansible.builtin.assert:
        that: returned == []
        fail_msg: >-
          {{ returned | join(', ') }} has returned with the data of the old group, which must never run again. This run
          has changed nothing. Stop txcoordd there, and move its data directory away.
        quiet: true

    - name: Stop if a necessary machine does not answer
      ansible.builtin.assert:
        that: needed | select('in', assent_missing) | list == []
        fail_msg: >-
          The restore needs {{ needed | select('in', assent_missing) | join(', ') }} to go on. Start it, and run the same
          command again. If it is lost too, delete {{ assent_restores }}/unfinished, and begin a new restore.
        quiet: true

    # The copy of the ledger stays until the step `log`. Without it, the machine was wiped, perhaps after it had served.
    - name: Stop if the restored node is gone
      ansible.builtin.assert:
        that: >-
          restored != [] or 'joining-' ~ first not in assent_steps
          or ('log' not in assent_steps and hostvars[first].assent_has_ledger_copy)
        fail_msg: >-
          An earlier run has restored the group on {{ first }}, but no machine with its data answers. This playbook never
          restores twice, because the restored group may have made decisions. Start {{ first }}. If it is lost too, make
          sure that it stays off, delete {{ assent_restores }}/unfinished, and begin a new restore.
        quiet: true

    - name: Choose the machine that runs txadmin
      ansible.builtin.set_fact:
        assent_inviter: "{{ first if first in restored or restored == [] else restored[0] }}"

    - name: Show the plan
      ansible.builtin.debug:
        msg: "The restore {{ assent_restore_plan.name }} goes on. Not joined yet: {{ assent_not_joined | join(', ') or 'none' }}."
      changed_when: ansible_check_mode
