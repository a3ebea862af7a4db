# Reads the machines, and the record of an earlier run. It changes nothing.

- name: Read the machine
  ansible.builtin.import_tasks: ../read_machine.yml

- name: Ask the node
  ansible.builtin.import_tasks: ask_node.yml

- name: Look for a restore that was cut short, and for a copy of its ledger
  ansible.builtin.stat:
    path: "{{ item }}"
    get_checksum: false
  loop: ["{{ assent_found_data_dir }}/restoring", /etc/assent/restore]
  register: assent_leftovers

- name: Ask whether the agent runs # noqa: command-instead-of-module (the module fails without the unit)
  ansible.builtin.command: systemctl is-active txagentd
  register: assent_agent_state
  changed_when: false
  failed_when: false
  check_mode: false

- name: Read the agent's name
  ansible.builtin.command: txagentd --check
  register: assent_checked
  changed_when: false
  failed_when: false
  check_mode: false
  when: assent_agent_state.rc == 0

- name: Read the record
  ansible.builtin.set_fact:
    assent_restore_plan: "{{ lookup('file', records[0]) | from_json if records else {} }}"
  vars:
    records: "{{ [assent_restores ~ '/unfinished', assent_restores ~ '/finished'] | select('file') | list }}"

- name: Sort the machines
  ansible.builtin.set_fact:
    assent_missing: "{{ assent_machines | reject('in', ansible_play_hosts) | list }}"
    assent_members: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('assent_has_data')
         | map(attribute='inventory_hostname') | list }}
    assent_saved: >-
      {{ assent_machines | map('regex_replace', '^', assent_folders | expanduser ~ '/') | map('regex_replace', '$', '/join.json')
         | select('file') | map('dirname') | map('basename') | list }}
    assent_has_partial_restore: "{{ assent_leftovers.results[0].stat.exists }}"
    assent_has_ledger_copy: "{{ assent_leftovers.results[1].stat.exists }}"
    assent_found_agent_name: "{{ assent_checked.stdout | default('') | regex_findall('(?m)^name = (.*)$') | first | default('') }}"
    assent_is_blank: "{{ 'identity' not in assent_coordinator_settings and 'identity' not in assent_agent_settings }}"

# While all survivors still have their data, the old group may have worked again. The restore then begins anew.
- name: Note whether an earlier run must go on
  ansible.builtin.set_fact:
    assent_resumes: "{{ resumes }}"
    assent_has_old_agent: "{{ assent_agent_state.rc == 0 and not (resumes and 'joining-' ~ inventory_hostname in assent_steps) }}"
  vars:
    resumes: >-
      {{ (assent_restores ~ '/unfinished') is file
         and ('stopped' in assent_steps or assent_restore_plan.survivors | reject('in', assent_members) | list != []) }}
