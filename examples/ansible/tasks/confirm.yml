# Waits for the machine's agent. If the change has broken it, the other agents stay as they are, and commits go on.

- name: Read the agent's name
  ansible.builtin.command: txagentd --check
  register: assent_checked
  changed_when: false

# It need not serve a database that is drained, or that was down before and has not changed.
- name: Wait until the agent serves its databases
  vars:
    name_here: "{{ assent_checked.stdout | regex_findall('(?m)^name = (.*)$') | first }}"
    expected: >-
      {{ (assent_changed_databases + assent_resources | selectattr('up') | map(attribute='resource') | list)
         | select('in', assent_present)
         | reject('in', assent_resources | selectattr('drain') | map(attribute='resource') | list) | list }}
    own_entries: >-
      {{ (assent_now.stdout | from_json).resources | default([]) | subelements('served_by')
         | selectattr('1.agent', '==', name_here) | list }}
    unserved: >-
      {{ expected | reject('in', own_entries | selectattr('1.state', 'in', ['serving', 'spare'])
                                 | map(attribute='0.resource') | list) | unique | list }}
  block:
    - name: Ask for the agent's state
      ansible.builtin.command: txadmin --json resources
      register: assent_now
      until: assent_now.rc == 0 and unserved == []
      retries: 15
      delay: 2
      changed_when: false
      no_log: true # the next task shows the part that matters
  rescue:
    - name: Report that the agent does not serve
      ansible.builtin.fail:
        msg: >-
          The agent on {{ inventory_hostname }} does not serve {{ unserved | join(', ') }}, so the remaining machines
          stay as they are. The agent reports: {{ errors or assent_now.stderr }}.
          {{ 'A new password must be set on the server first.' if 'password' in errors
             else 'Check the server, and the settings and files in the inventory.' }}
      vars:
        errors: "{{ own_entries | map(attribute='1.error') | select | unique | join('; ') }}"

- name: Read the machine again
  ansible.builtin.import_tasks: read_machine.yml

- name: Record what this run has applied
  ansible.builtin.template:
    src: record.j2
    dest: "{{ assent_record }}"
    mode: "0600"
  no_log: true
