# Copies the chosen ledger to this machine, and lets its coordinator read it, as it will for the restore.

- name: Copy the ledger
  ansible.builtin.copy:
    src: "{{ _assent_restore_dir }}/ledger.backup"
    dest: /etc/assent/restore
    owner: assent
    mode: "0600"

- name: Run txcoordd --check
  ansible.builtin.shell: |
    empty=$(mktemp -d)
    trap 'rmdir "$empty"' EXIT
    txcoordd --check --config /dev/null --insecure=true --data_dir "$empty" --restore /etc/assent/restore >/dev/null
  register: _assent_read
  changed_when: false
  failed_when: false

- name: Stop if the coordinator cannot read it
  ansible.builtin.fail:
    msg: >-
      The coordinator cannot read {{ _assent_restore_plan.ledger }}. If the file is damaged, move it away, or name
      another with -e assent_backup=FILE. {{ _assent_read.stderr }}
  when: _assent_read.rc != 0
