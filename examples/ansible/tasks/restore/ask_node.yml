# Sets _assent_status to the status of this machine's node, or to {}. Optional: _assent_tries, if the node is starting.

- name: Note the node's address
  ansible.builtin.set_fact:
    _assent_asked_address: >-
      {{ _assent_coordinator_settings.advertise | default('tcp://127.0.0.1:7401') | regex_search('tcp://[^\s"#]+') }}

- name: Run txadmin status
  ansible.builtin.command:
    argv: [txadmin, --json, --timeout, 5s, --coordinators, "{{ _assent_asked_address }}", status]
  register: _assent_status_answer
  until: _assent_status_answer.rc == 0 or _assent_tries is not defined
  retries: "{{ _assent_tries | default(1) }}"
  delay: 2
  changed_when: false
  failed_when: false
  ignore_errors: true # the caller explains a silent node
  check_mode: false
  when: _assent_has_data

- name: Note the node's status
  ansible.builtin.set_fact:
    _assent_status: "{{ _assent_parsed_status }}"
    _assent_knows_leader: >-
      {{ _assent_parsed_status.leader | default('', true) != '' or _assent_parsed_status.role
         | default('') == 'leader' }}
    _assent_log: "{{ _assent_parsed_status.log.id | hash('sha256') if _assent_parsed_status else '' }}" # the id itself is a secret
  vars:
    _assent_parsed_status: >-
      {{ _assent_status_answer.stdout | from_json if _assent_status_answer.rc | default(1) == 0 else {} }}
