# Runs "txadmin setup" with assent_arguments. Optional: assent_admin_password, and assent_renewed, which lists the
# databases whose lines setup must write anew. It would otherwise keep settings that the inventory no longer has.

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
      exec txadmin setup {{ assent_arguments | map('quote') | join(' ') }} </dev/null 2>&1
    stdin: "{{ assent_admin_password | default('') | string }}"
  register: assent_setup
  changed_when: true
  failed_when: false
  no_log: true

# Status 3 means that doctor has findings. They are normal while the other machines lack the change.
- name: Stop if setup has failed
  when: assent_setup.rc | default(1) not in [0, 3]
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
        msg: "{{ assent_setup.stdout | default('Ansible could not run the command.') }}"
