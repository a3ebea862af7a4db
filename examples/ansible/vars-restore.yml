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
_assent_restores: "{{ assent_folders | expanduser }}/restore"
_assent_restore_dir: "{{ _assent_restores }}/{{ _assent_restore_plan.name | default('none') }}"
_assent_steps: >-
  {{ query('fileglob', _assent_restore_dir ~ '/steps/*') | map('basename') | list if _assent_restore_dir is directory
     else [] }}
_assent_restored_log: "{{ lookup('file', _assent_restore_dir ~ '/steps/log') if 'log' in _assent_steps else '' }}"

_assent_aside: "{{ _assent_found_data_dir }}.before-restore-{{ _assent_restore_plan.name }}"
_assent_is_first: "{{ inventory_hostname == _assent_restore_plan.first | default('') }}"
_assent_has_new_data: >-
  {{ _assent_has_data and not _assent_has_partial_restore and 'joining-' ~ inventory_hostname in _assent_steps }}
_assent_dropped_out: "{{ _assent_machines | reject('in', ansible_play_hosts + _assent_missing) | list }}"
_assent_may_restore: "{{ _assent_may_change and not _assent_is_finished and _assent_dropped_out == [] }}"
_assent_not_joined: >-
  {{ _assent_machines | reject('in', _assent_steps | select('match', 'joined-') | map('regex_replace', '^joined-', '')
     | list)
     | list }}
_assent_is_complete: >-
  {{ _assent_not_joined + _assent_missing == [] and not hostvars[_assent_inviter]._assent_must_stop | default(true) }}
_assent_reporter: "{{ _assent_inviter if _assent_inviter in ansible_play_hosts else ansible_play_hosts[0] }}"
