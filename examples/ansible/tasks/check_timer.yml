# Doctor cannot tell a timer that has never succeeded from one that is off.

- name: Ask whether the last daily backup has failed # noqa: command-instead-of-module (the module fails without the unit)
  ansible.builtin.command: systemctl is-failed assent-backup.service
  register: _assent_timer_state
  changed_when: false
  failed_when: false
  check_mode: false

- name: Warn of a failed backup
  ansible.builtin.include_tasks: warn.yml
  vars:
    _assent_warning: >-
      The last daily backup on {{ inventory_hostname }} has failed. Find the cause with "sudo journalctl -u
      assent-backup", and then run "sudo systemctl start assent-backup".
  when: _assent_timer_state.stdout | default('') == 'failed'
