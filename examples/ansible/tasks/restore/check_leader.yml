# Stops if a leader answers whose group this playbook has not restored. Two groups would split each other's
# transactions.

- name: Note whether the node follows a leader of another log
  ansible.builtin.set_fact:
    _assent_has_other_leader: >-
      {{ _assent_knows_leader and _assent_log != _assent_restored_log
         and not (_assent_resumes and _assent_restored_log == '' and _assent_has_new_data) }}

- name: Stop if the group has a leader
  ansible.builtin.assert:
    that: _assent_led == []
    fail_msg: >-
      The group has a leader, so it needs no restore; see "txadmin status" on {{ _assent_led | first | default('') }}.
      This run has changed nothing. {% if _assent_resumes and 'log' in _assent_steps %}An earlier run has restored the
      group, so this is the old one beside it. Shut the old machines down at once.
      {% elif (_assent_restores ~ '/unfinished') is file %}An earlier run has begun a restore. Delete
      {{ _assent_restores }}/unfinished to give it up, and run assent.yml. {% else %}To replace a lost machine, run
      assent.yml.{% endif %}
    quiet: true
  vars:
    _assent_led: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('_assent_has_other_leader')
         | map(attribute='inventory_hostname') | list }}
  run_once: true

- name: Note whether the restore is finished
  ansible.builtin.set_fact:
    _assent_is_finished: >-
      {{ not _assent_resumes and ansible_play_hosts | map('extract', hostvars, '_assent_knows_leader') is any }}

- name: Say that nothing is left to do
  ansible.builtin.debug:
    msg: >-
      The restore {{ _assent_restore_plan.name }} is finished, and its group has a leader. Use assent.yml from now on.
  when: _assent_is_finished
  run_once: true
