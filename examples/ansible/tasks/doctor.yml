- name: Run txadmin doctor
  ansible.builtin.command: txadmin doctor
  register: assent_doctor
  changed_when: false
  failed_when: false
  check_mode: false
  when: assent_has_data

- name: Show doctor's findings
  ansible.builtin.debug:
    msg: "{{ assent_doctor.stdout_lines + assent_doctor.stderr_lines }}"
  when: assent_has_data

- name: Report the result
  ansible.builtin.fail:
    msg: >-
      {% if assent_failures %}These steps have failed: {{ assent_failures | join('; ') }}.
      {% elif assent_missing %}This run has not reached {{ assent_missing | join(', ') }}.
      {% else %}Doctor has found errors.
      {% endif %}Correct the cause above, and run the playbook again.
  when: assent_failures + assent_missing != [] or assent_doctor.rc | default(0) != 0
