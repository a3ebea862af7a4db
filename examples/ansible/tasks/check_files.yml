# Lets the machine's agent try a new login to its databases, because its open connections hide a wrong file. The agent
# reads the files for each login, so it needs no restart. This follows confirm.yml, and uses its answers.

- name: Test a new login
  ansible.builtin.include_tasks: check_login.yml
  vars:
    _assent_name_here: "{{ _assent_checked.stdout | regex_findall('(?m)^name = (.*)$') | first }}"
    _assent_served_here: >-
      {{ (_assent_now.stdout | from_json).resources | subelements('served_by')
         | selectattr('1.agent', '==', _assent_name_here)
         | selectattr('1.state', 'in', ['serving', 'spare']) | map(attribute='0.resource') | unique | list }}
  loop: "{{ _assent_served_here | reject('in', _assent_absent) | list }}"
  loop_control:
    loop_var: _assent_name

- name: Note that the files work
  ansible.builtin.file:
    path: "{{ _assent_files_mark }}"
    state: absent
