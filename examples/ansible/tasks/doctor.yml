- name: Run txadmin doctor
  ansible.builtin.command: txadmin doctor
  register: _assent_doctor
  changed_when: false
  failed_when: false
  check_mode: false
  when: _assent_has_data

- name: Show doctor's findings
  ansible.builtin.debug:
    msg: "{{ _assent_doctor.stdout }}\n{{ _assent_doctor.stderr }}"
  when: _assent_has_data

- name: Repeat the warnings
  ansible.builtin.debug:
    msg: "{{ _assent_all_warnings | map('regex_replace', '^', 'Warning: ') | list }}"
  vars:
    _assent_all_warnings: >-
      {{ _assent_machines | map('extract', hostvars) | map(attribute='_assent_kept_warnings', default=[]) | flatten
         | unique | list }}
  when: _assent_all_warnings != []

- name: Report the result
  ansible.builtin.fail:
    msg: |-
      {% for _assent_one_failure in _assent_failures %}
      {{ _assent_one_failure }}
      {% endfor %}
      {% if _assent_missing %}
      This run has not reached {{ _assent_missing | join(', ') }}.
      {% endif %}
      {% if _assent_failures or _assent_missing %}
      Correct the cause, and run the playbook again.
      {% else %}
      No step has failed, but doctor has found the errors above.
      {% endif %}
  when: _assent_failures + _assent_missing != [] or _assent_doctor.rc | default(0) != 0
