# Runs "txadmin setup" with assent_arguments. Optional:
#   assent_admin_password
#   assent_renewed          the databases whose lines setup must write anew. It would otherwise keep settings that the
#                           inventory no longer has.
#   assent_final_arguments  for a second setup, which runs even if the first fails or Ansible is interrupted
#   assent_may_fail         true: the caller checks assent_setup_has_failed

- name: Delete the databases' old lines
  ansible.builtin.lineinfile:
    path: /etc/assent/txagentd.conf
    regexp: "{{ assent_database_line }}"
    state: absent
  loop: "{{ assent_renewed | default([]) }}"

# The password goes through the standard input, because Ansible puts a task's environment on a command line.
- name: Run txadmin setup {{ assent_arguments | first }}
  ansible.builtin.shell:
    cmd: |
      IFS= read -r password
      [ -z "$password" ] || export PGPASSWORD="$password" MYSQL_PWD="$password" REDISCLI_AUTH="$password"
      exec </dev/null 2>&1
      {% if assent_final_arguments | default([]) %}
      trap 'txadmin setup {{ assent_final_arguments | join(' ') }} >/dev/null || exit 1' EXIT
      {% endif %}
      txadmin setup {{ assent_arguments | map('quote') | join(' ') }}
    stdin: "{{ assent_admin_password | default('') | string }}"
  register: assent_setup
  changed_when: true
  failed_when: false
  no_log: true

- name: Stop if setup has failed
  when: assent_setup_has_failed
  block:
    - name: Put the old lines back
      ansible.builtin.lineinfile:
        path: /etc/assent/txagentd.conf
        regexp: "{{ assent_database_line }}"
        line: "resource.{{ item }} = {{ assent_agent_settings['resource.' ~ item] }}"
      loop: "{{ assent_renewed | default([]) }}"
      when: "'resource.' ~ item in assent_agent_settings"
      no_log: true
    - name: Report the failure of txadmin setup
      ansible.builtin.fail:
        msg: "{{ assent_setup_output }}"
      when: not assent_may_fail | default(false)
