# Values that restore.yml derives, besides those of vars.yml.

# The record on your side. `unfinished` has the plan of the present restore, and becomes `finished` at its end. Each
# restore has a directory with the ledgers that it has compared, and with a file in `steps` for each of these steps:
#
#   ledger        ledger.backup is the chosen ledger
#   stopped       all old nodes are stopped, and their data is set aside
#   joining-HOST  setup may have run on HOST, so any data there belongs to the restored group
#   log           the first node is restored; the file has a hash of the new log's id
#   confirmed     confirm-restore has run
#   joined-HOST   HOST is a voter
assent_restores: "{{ assent_folders | expanduser }}/restore"
assent_restore_dir: "{{ assent_restores }}/{{ assent_restore_plan.name | default('none') }}"
assent_steps: >-
  {{ query('fileglob', assent_restore_dir ~ '/steps/*') | map('basename') | list if assent_restore_dir is directory else [] }}
assent_restored_log: "{{ lookup('file', assent_restore_dir ~ '/steps/log') if 'log' in assent_steps else '' }}"

assent_aside: "{{ assent_found_data_dir }}.before-restore-{{ assent_restore_plan.name }}"
assent_is_first: "{{ inventory_hostname == assent_restore_plan.first | default('') }}"
assent_has_new_data: "{{ assent_has_data and not assent_has_partial_restore and 'joining-' ~ inventory_hostname in assent_steps }}"
assent_dropped_out: "{{ assent_machines | reject('in', ansible_play_hosts + assent_missing) | list }}"
assent_may_restore: "{{ assent_may_change and not assent_is_finished and assent_dropped_out == [] }}"
assent_not_joined: >-
  {{ assent_machines | reject('in', assent_steps | select('match', 'joined-') | map('regex_replace', '^joined-', '') | list)
     | list }}
assent_is_complete: >-
  {{ assent_not_joined + assent_missing == [] and not hostvars[assent_inviter].assent_must_stop | default(true) }}
assent_reporter: "{{ assent_inviter if assent_inviter in ansible_play_hosts else ansible_play_hosts[0] }}"
