# Ends the run. Only a complete restore closes the record, so that assent.yml works again.

- name: Finish the restore
  when: _assent_may_restore and _assent_is_complete
  vars:
    _assent_answer: "{{ _assent_doctor.results[1] }}"
    _assent_errors: >-
      {{ (_assent_answer.stdout | from_json).subjects | map(attribute='findings') | flatten
         | selectattr('level', '==', 'error')
         | map(attribute='check') | unique | list if _assent_answer.rc in [0, 3] else ['no answer'] }}
  block:
    - name: Run txadmin doctor
      ansible.builtin.command: txadmin {{ _assent_item }} doctor
      loop: ["", --json]
      loop_control:
        loop_var: _assent_item
      register: _assent_doctor
      changed_when: false
      failed_when: false

    - name: Close the record
      ansible.builtin.command:
        argv: [mv, "{{ _assent_restores }}/unfinished", "{{ _assent_restores }}/finished"]
      changed_when: true
      delegate_to: localhost
      become: false

    - name: Show doctor's findings
      ansible.builtin.debug:
        msg: "{{ _assent_doctor.results[0].stdout }}\n{{ _assent_doctor.results[0].stderr }}"

    - name: Tell the operator what remains
      ansible.builtin.debug:
        msg: |-
          {{ _assent_restore_text }}
          Run assent.yml if the inventory or the packages have changed since its last run.

    - name: Report errors that no restore explains
      ansible.builtin.fail:
        msg: >-
          The restore is finished, but doctor has found errors above: {{ _assent_others | join(', ') }}. Go on with
          assent.yml.
      vars:
        _assent_others: "{{ _assent_errors | reject('in', ['heuristic', 'left by a restore']) | list }}"
      when: _assent_others != []

- name: Report why the restore is not finished
  ansible.builtin.fail:
    msg: |-
      {{ _assent_restore_text | default('') if _assent_is_restored else '' }}
      {% for _assent_one_failure in _assent_failures %}
      {{ _assent_one_failure }}
      {% endfor %}
      {% if _assent_missing + _assent_dropped_out %}
      This run has not reached {{ (_assent_missing + _assent_dropped_out) | join(', ') }}. Start a blank machine for each lost one.
      {% endif %}
      The restore is not finished. Run the same command again, rather than txadmin restore.
  when: not (_assent_may_restore and _assent_is_complete)
