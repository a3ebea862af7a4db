# Values that restore.yml derives, besides those of vars.yml. Here the inviter is the machine that restores the group.

# On your side: `unfinished` has the plan of the present restore, and becomes `finished` at its end. Each restore has a
# directory with the ledgers that it has fetched, and with the file `restored` once the first machine leads.
_assent_restores: "{{ assent_folders | expanduser }}/restore"
_assent_restore_dir: "{{ _assent_restores }}/{{ _assent_restore_plan.name | default('none') }}"
_assent_is_restored: "{{ (_assent_restore_dir ~ '/restored') is file }}"
# On the first machine, until it leads
_assent_backup_copies: /etc/assent/restore-backups
# Only the first machine gets these, and only until it leads. Without them, txadmin never restores. The playbook
# may say --yes, because it has looked for each machine's data and backup.
_assent_loss_arguments: "{{ ['--yes', '--lost', _assent_restore_plan.lost | join(',')] }}"
# txadmin refuses a directory without a ledger.
_assent_backup_arguments: "{{ [_assent_backup_copies] if _assent_copied_ledgers.matched > 0 else [] }}"

_assent_dropped_out: "{{ _assent_machines | reject('in', ansible_play_hosts + _assent_missing) | list }}"
_assent_may_restore: "{{ _assent_may_change and not _assent_is_finished and _assent_dropped_out == [] }}"
_assent_last_answer: "{{ hostvars[_assent_inviter]._assent_restore_answer | default({}) }}"
_assent_is_complete: >-
  {{ _assent_missing == [] and _assent_last_answer.missing | default([0]) == []
     and _assent_last_answer.left | default(1) == 0 }}
_assent_reporter: "{{ _assent_inviter if _assent_inviter in ansible_play_hosts else ansible_play_hosts[0] }}"
