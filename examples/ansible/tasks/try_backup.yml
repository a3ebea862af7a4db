# Fetches a backup, but only warns of a failure, because no change depends on the backup.

- name: Try to fetch a backup
  block:
    - name: Run fetch_backup.yml
      ansible.builtin.include_tasks: fetch_backup.yml
  rescue:
    # All machines may have started from old images. No node then counts as an old copy, so save.yml needs this fact.
    - name: Note whether the earlier backup is newer than the group
      ansible.builtin.set_fact:
        _assent_has_newer_backup: "{{ 'Keep the backup' in _assent_failure_cause }}"

    - name: Warn that there is no new backup
      ansible.builtin.include_tasks: warn.yml
      vars:
        _assent_warning: The playbook goes on without a new backup. {{ _assent_failure_cause }}
