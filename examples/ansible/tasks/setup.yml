# Runs "txadmin setup" with _assent_arguments. Optional:
#   _assent_admin_password
#   _assent_renewed          the databases whose lines setup must write anew. It would otherwise keep settings that the
#                           inventory no longer has.
#   _assent_may_fail         true: the caller checks _assent_setup_has_failed

- name: Keep the agent's file, to undo the next step
  ansible.builtin.slurp:
    src: /etc/assent/txagentd.conf
  register: _assent_agent_file
  failed_when: false # setup creates a missing file
  when: _assent_renewed | default([]) != []
  no_log: true

- name: Delete the databases' old lines
  ansible.builtin.lineinfile:
    path: /etc/assent/txagentd.conf
    regexp: "{{ _assent_database_line }}"
    state: absent
  loop: "{{ _assent_renewed | default([]) }}"
  loop_control:
    loop_var: _assent_item

# The password goes through the standard input, because Ansible puts a task's environment on a command line.
- name: Run txadmin setup {{ _assent_arguments | first }}
  ansible.builtin.shell:
    cmd: |
      IFS= read -r password
      [ -z "$password" ] || export PGPASSWORD="$password" MYSQL_PWD="$password" REDISCLI_AUTH="$password"
      exec </dev/null 2>&1
      txadmin setup {{ _assent_arguments | map('quote') | join(' ') }}
    stdin: "{{ _assent_admin_password | default('') | string }}"
  register: _assent_setup
  changed_when: true
  failed_when: false
  no_log: true

- name: Stop if setup has failed
  when: _assent_setup_has_failed
  block:
    - name: Put the old lines back
      ansible.builtin.lineinfile:
        path: /etc/assent/txagentd.conf
        regexp: "{{ _assent_database_line }}"
        line: "{{ _assent_old_lines | last }}"
      vars:
        _assent_old_lines: >-
          {{ (_assent_agent_file.content | default('') | b64decode).splitlines()
             | select('match', _assent_database_line) | list }}
      loop: "{{ _assent_renewed | default([]) }}"
      loop_control:
        loop_var: _assent_item
      when: _assent_old_lines != []
      no_log: true
    - name: Report the failure of txadmin setup
      ansible.builtin.fail:
        msg: "{{ _assent_setup_output }}"
      when: not _assent_may_fail | default(false)
