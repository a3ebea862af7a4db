# Sets assent_status to the status of this machine's node, or to {}. Optional: assent_tries, if the node is starting.

- name: Note the node's address
  ansible.builtin.set_fact:
    assent_asked_address: >-
      {{ assent_coordinator_settings.advertise | default('tcp://127.0.0.1:7401') | regex_search('tcp://[^\s"#]+') }}

- name: Run txadmin status
  ansible.builtin.command:
    argv: [txadmin, --json, --timeout, 5s, --coordinators, "{{ assent_asked_address }}", status]
  register: assent_status_answer
  until: assent_status_answer.rc == 0 or assent_tries is not defined
  retries: "{{ assent_tries | default(1) }}"
  delay: 2
  changed_when: false
  failed_when: false
  ignore_errors: true # the caller explains a silent node
  check_mode: false
  when: assent_has_data

- name: Note the node's status
  ansible.builtin.set_fact:
    assent_status: "{{ status }}"
    assent_knows_leader: "{{ status.leader | default('', true) != '' or status.role | default('') == 'leader' }}"
    assent_log: "{{ status.log.id | hash('sha256') if status else '' }}" # the id itself is a secret
  vars:
    status: "{{ assent_status_answer.stdout | from_json if assent_status_answer.rc | default(1) == 0 else {} }}"
