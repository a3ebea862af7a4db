- name: Run txadmin doctor
  ansible.builtin.command: txadmin doctor
  register: assent_doctor
  changed_when: false
  failed_when: false
  check_mode: false
  when: assent_has_data

- name: Show doctor's findings
  ansible.builtin.debug:
    msg: "{{ assent_doctor.stdout }}\n{{ assent_doctor.stderr }}"
  when: assent_has_data

- name: Repeat the warnings
  ansible.builtin.debug:
    msg: "{{ warnings | map('regex_replace', '^', 'Warning: ') | list }}"
  vars:
    warnings: >-
      {{ assent_machines | map('extract', hostvars) | map(attribute='assent_kept_warnings', default=[]) | flatten | unique | list }}
  when: warnings != []

- name: Report the result
  ansible.builtin.fail:
    msg: |-
      {% for failure in assent_failures %}
      {{ failure }}
      {% endfor %}
      {% if assent_missing %}
      This run has not reached {{ assent_missing | join(', ') }}.
      {% endif %}
      {% if assent_failures or assent_missing %}
      Correct the cause, and run the playbook again.
      {% else %}
      No step has failed, but doctor has found the errors above.
      {% endif %}
  when: assent_failures + assent_missing != [] or assent_doctor.rc | default(0) != 0
