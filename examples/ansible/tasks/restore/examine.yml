# Reads the machines, and the record of an earlier run. It changes nothing.

- name: Read the machine
  ansible.builtin.import_tasks: ../read_machine.yml

- name: Ask the node
  ansible.builtin.import_tasks: ask_node.yml

- name: Look for a restore that was cut short, and for a copy of its ledger
  ansible.builtin.stat:
    path: "{{ _assent_item }}"
    get_checksum: false
  loop: ["{{ _assent_found_data_dir }}/restoring", /etc/assent/restore]
  loop_control:
    loop_var: _assent_item
  register: _assent_leftovers

- name: Ask whether the agent runs # noqa: command-instead-of-module (the module fails without the unit)
  ansible.builtin.command: systemctl is-active txagentd
  register: _assent_agent_state
  changed_when: false
  failed_when: false
  check_mode: false

- name: Read the agent's name
  ansible.builtin.command: txagentd --check
  register: _assent_checked
  changed_when: false
  failed_when: false
  check_mode: false
  when: _assent_agent_state.rc == 0

- name: Read the record
  ansible.builtin.set_fact:
    _assent_restore_plan: "{{ lookup('file', _assent_records[0]) | from_json if _assent_records else {} }}"
  vars:
    _assent_records: "{{ [_assent_restores ~ '/unfinished', _assent_restores ~ '/finished'] | select('file') | list }}"

- name: Sort the machines
  ansible.builtin.set_fact:
    _assent_missing: "{{ _assent_machines | reject('in', ansible_play_hosts) | list }}"
    _assent_members: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('_assent_has_data')
         | map(attribute='inventory_hostname') | list }}
    _assent_saved: >-
      {{ _assent_machines | map('regex_replace', '^', assent_folders | expanduser ~ '/')
         | map('regex_replace', '$', '/join.json')
         | select('file') | map('dirname') | map('basename') | list }}
    _assent_has_partial_restore: "{{ _assent_leftovers.results[0].stat.exists }}"
    _assent_has_ledger_copy: "{{ _assent_leftovers.results[1].stat.exists }}"
    _assent_found_agent_name: >-
      {{ _assent_checked.stdout | default('') | regex_findall('(?m)^name = (.*)$') | first | default('') }}
    _assent_is_blank: >-
      {{ 'identity' not in _assent_coordinator_settings and 'identity' not in _assent_agent_settings }}

# While all survivors still have their data, the old group may have worked again. The restore then begins anew.
- name: Note whether an earlier run must go on
  ansible.builtin.set_fact:
    _assent_resumes: "{{ _assent_must_resume }}"
    _assent_has_old_agent: >-
      {{ _assent_agent_state.rc == 0
         and not (_assent_must_resume and 'joining-' ~ inventory_hostname in _assent_steps) }}
  vars:
    _assent_must_resume: >-
      {{ (_assent_restores ~ '/unfinished') is file
         and ('stopped' in _assent_steps or _assent_restore_plan.survivors | reject('in', _assent_members)
           | list != []) }}
