# Waits for the machine's agent. If the change has broken it, the other agents stay as they are, and commits go on.

- name: Read the agent's name
  ansible.builtin.command: txagentd --check
  register: _assent_checked
  changed_when: false

# It need not serve a database that is drained, or that was down before and has not changed.
- name: Wait until the agent serves its databases
  vars:
    _assent_name_here: "{{ _assent_checked.stdout | regex_findall('(?m)^name = (.*)$') | first }}"
    _assent_expected: >-
      {{ (_assent_changed_databases + _assent_resources | selectattr('up') | map(attribute='resource') | list)
         | select('in', _assent_present)
         | reject('in', _assent_resources | selectattr('drain') | map(attribute='resource') | list) | list }}
    _assent_own_entries: >-
      {{ (_assent_now.stdout | from_json).resources | default([]) | subelements('served_by')
         | selectattr('1.agent', '==', _assent_name_here) | list }}
    _assent_unserved: >-
      {{ _assent_expected | reject('in', _assent_own_entries | selectattr('1.state', 'in', ['serving', 'spare'])
                                 | map(attribute='0.resource') | list) | unique | list }}
  block:
    - name: Ask for the agent's state
      ansible.builtin.command: txadmin --json resources
      register: _assent_now
      until: _assent_now.rc == 0 and _assent_unserved == []
      retries: 15
      delay: 2
      changed_when: false
      no_log: true # the next task shows the part that matters
  rescue:
    - name: Report that the agent does not serve
      ansible.builtin.fail:
        msg: >-
          The agent on {{ inventory_hostname }} does not serve {{ _assent_unserved | join(', ') }}, so the remaining machines
          stay as they are. The agent reports: {{ _assent_errors or _assent_now.stderr }}.
          {{ 'A new password must be set on the server first.' if 'password' in _assent_errors
             else 'Check the server, and the settings and files in the inventory.' }}
      vars:
        _assent_errors: "{{ _assent_own_entries | map(attribute='1.error') | select | unique | join('; ') }}"

- name: Read the machine again
  ansible.builtin.import_tasks: read_machine.yml

- name: Record what this run has applied
  ansible.builtin.copy:
    content: "{{ _assent_wanted_record }}"
    dest: "{{ _assent_record }}"
    mode: "0600"
  no_log: true
