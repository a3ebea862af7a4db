# Runs on one member, and fetches a backup to _assent_fetched_backup. The previous one goes to the machine first,
# because txadmin refuses to replace a newer backup or another group's, and reports one from before a restore.

- name: Make a place for the backup
  ansible.builtin.tempfile:
    state: directory
    prefix: assent-backup.
  register: _assent_backup_place
  changed_when: false

- name: Take and fetch the backup
  block:
    - name: Copy the previous backup to the machine
      ansible.builtin.copy:
        src: "{{ _assent_fetched_backup }}"
        dest: "{{ _assent_backup_place.path }}/assent.backup"
        mode: "0600"
      when: _assent_fetched_backup is exists
      changed_when: false

    - name: Run txadmin backup
      ansible.builtin.command:
        cmd: txadmin --json --timeout 60s backup assent.backup
        chdir: "{{ _assent_backup_place.path }}"
      register: _assent_backup_answer
      changed_when: false
      failed_when: false

    - name: Stop if there is no new backup
      ansible.builtin.fail:
        msg: >-
          txadmin has taken no backup: {{ _assent_backup_answer.stderr | default(_assent_backup_answer.msg, true) }}
          {% if _assent_fetched_backup is exists %} {{ _assent_fetched_backup }} stays as it is. If txadmin refuses to
          replace it, check that assent_folders belongs to this group, and that the machines have not started from old
          images. Only then move that file away. {% endif %}
      when: _assent_backup_answer.rc != 0

    - name: Fetch the backup
      ansible.builtin.slurp:
        src: "{{ _assent_backup_place.path }}/assent.backup"
      register: _assent_backup_read
      no_log: true

    # An interrupted run may have kept it already.
    - name: Set aside the backup from before the restore
      ansible.builtin.shell: |
        file={{ _assent_fetched_backup | quote }} n=1
        while [ -e "$file.before-restore-$n" ]; do
            cmp -s "$file" "$file.before-restore-$n" && exit
            n=$((n + 1))
        done
        cp -p "$file" "$file.new" && sync "$file.new" && mv "$file.new" "$file.before-restore-$n"
      delegate_to: localhost
      become: false
      when: "'kept' in _assent_backup_answer.stdout | from_json"
      changed_when: true

    - name: Store the backup on your side
      ansible.builtin.import_tasks: store.yml
      vars:
        _assent_storing_into: "{{ _assent_fetched_backup | dirname }}"
        _assent_storing_files:
          assent.backup: "{{ _assent_backup_read.content }}"
  always:
    - name: Delete the backup on the machine
      ansible.builtin.file:
        path: "{{ _assent_backup_place.path }}"
        state: absent
      changed_when: false
