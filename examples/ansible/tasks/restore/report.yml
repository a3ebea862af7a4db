# Ends the run. Only a complete restore closes the record, so that assent.yml works again.

- name: Finish the restore
  when: assent_may_restore and assent_is_complete
  vars:
    answer: "{{ assent_doctor.results[1] }}"
    errors: >-
      {{ (answer.stdout | from_json).subjects | map(attribute='findings') | flatten | selectattr('level', '==', 'error')
         | map(attribute='check') | unique | list if answer.rc in [0, 3] else ['no answer'] }}
  block:
    - name: Run txadmin doctor
      ansible.builtin.command: txadmin {{ item }} doctor
      loop: ["", --json]
      register: assent_doctor
      changed_when: false
      failed_when: false

    - name: Close the record
      ansible.builtin.command:
        argv: [mv, "{{ assent_restores }}/unfinished", "{{ assent_restores }}/finished"]
      changed_when: true
      delegate_to: localhost
      become: false

    - name: Show doctor's findings
      ansible.builtin.debug:
        msg: "{{ assent_doctor.results[0].stdout }}\n{{ assent_doctor.results[0].stderr }}"

    - name: Tell the operator what remains
      ansible.builtin.debug:
        msg: "{{ lookup('template', 'restored.j2') }}"

    - name: Report errors that no restore explains
      ansible.builtin.fail:
        msg: "The restore is finished, but doctor has found errors above: {{ others | join(', ') }}. Go on with assent.yml."
      vars:
        others: "{{ errors | reject('in', ['heuristic', 'left by a restore']) | list }}"
      when: others != []

- name: Report why the restore is not finished
  ansible.builtin.fail:
    msg: "{{ lookup('template', 'unfinished.j2') }}"
  when: not (assent_may_restore and assent_is_complete)
