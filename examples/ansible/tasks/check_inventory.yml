- name: Warn of unknown variables
  ansible.builtin.include_tasks: warn.yml
  vars:
    _assent_unknown: >-
      {{ hostvars[inventory_hostname].keys() | select('match', 'assent_') | reject('in', _assent_known_variables)
         | sort }}
    _assent_warning: >-
      The playbook does not know {{ _assent_unknown | join(', ') }}. Compare the spelling with the example's
      inventory.yml.
  when: _assent_unknown != []

- name: Check that the settings have values
  ansible.builtin.include_tasks: check_setting.yml
  loop: "{{ query('varnames', '^assent_') | select('in', _assent_known_variables) | list }}"
  loop_control:
    loop_var: _assent_checked_variable

# In the copy, a password or a mistyped field has only the name of its type. to_json decrypts a value from the vault.
- name: Copy the settings without their secrets
  ansible.builtin.set_fact:
    _assent_databases: >-
      {%- set _assent_copy = {} -%}
      {%- for _assent_key in (assent_databases if assent_databases | default(none) is mapping else []) -%}
      {%-   set _assent_entry = assent_databases[_assent_key] if assent_databases[_assent_key] is mapping else {} -%}
      {%-   set _assent_fields = {} -%}
      {%-   for _assent_field, _assent_value in (_assent_entry | to_json | from_json).items() -%}
      {%-     set _assent_is_open = _assent_field in ['kind', 'settings', 'applications', 'admin', 'state', 'drain'] -%}
      {%-     set _assent_unused = _assent_fields.update(
                {_assent_field: _assent_value if _assent_is_open else _assent_value | type_debug}) -%}
      {%-   endfor -%}
      {%-   set _assent_unused = _assent_copy.update({_assent_key: _assent_fields}) -%}
      {%- endfor -%}
      {{ _assent_copy }}
    _assent_has_mapping: "{{ assent_databases | default(none) is mapping }}"
    _assent_has_bad_token: >-
      {{ assent_metrics_token is defined and (assent_metrics_token is number
         or assent_metrics_token | string is not match('[-._~+/=A-Za-z0-9]{16,1024}$')) }}
  no_log: true
  any_errors_fatal: true

# A failure of a task with run_once stops all machines.
- name: Check the machines and the directories
  ansible.builtin.assert:
    that:
      - _assent_machines | length in [3, 5]
      - assent_packages | default('') is match('[/~]')
      - assent_folders | default('') is match('[/~]')
      - _assent_has_mapping
      - assent_applications | default([]) is not string
    fail_msg: >-
      The group "assent" needs three or five machines, absolute paths in assent_packages and assent_folders, a mapping
      in assent_databases, and a list in assent_applications. See inventory.yml.
    quiet: true
  run_once: true

- name: Check the databases
  ansible.builtin.assert:
    that:
      - _assent_item is string and _assent_item is match('[-._A-Za-z0-9]+$')
      - >-
        _assent_database | reject('in', ['kind', 'settings', 'applications', 'password', 'admin', 'admin_password',
                                         'state', 'drain']) | list == []
      - _assent_database.applications | default(['app']) | type_debug == 'list'
      - _assent_database.applications | default(['app']) | length > 0
      - _assent_database.drain | default(true) is boolean
      - _assent_database.state | default('present') in ['present', 'absent']
      - _assent_item in _assent_absent or _assent_database.kind | default('') in _assent_clients
      - _assent_item in _assent_absent or _assent_database.settings | default(none) is string
      - _assent_database.password | default('str') == 'str'
      - _assent_database.admin_password | default('str') == 'str'
    fail_msg: >-
      The database {{ _assent_item }} needs "kind" ({{ _assent_clients | join(', ') }}) and "settings", or "state:
      absent". It may also have a list of "applications", and "password", "admin" and "admin_password". Put each
      password in quotes.
    quiet: true
  vars:
    _assent_database: "{{ _assent_databases[_assent_item] }}"
  loop: "{{ _assent_databases | list }}"
  loop_control:
    loop_var: _assent_item
  run_once: true

- name: Check that a database remains
  ansible.builtin.assert:
    that: _assent_present | length > 0
    fail_msg: An agent cannot run without a database. List at least one that is not absent.
    quiet: true
  run_once: true

- name: Check that the applications are named
  ansible.builtin.assert:
    that: assent_applications | default([], true) != []
    fail_msg: Name the database users of your applications in assent_applications, as in [app, billing].
    quiet: true
  when: _assent_present_sql | map('extract', _assent_databases) | rejectattr('applications', 'defined') | list != []
  run_once: true

- name: Check the token
  ansible.builtin.assert:
    that: not _assent_has_bad_token
    fail_msg: >-
      assent_metrics_token needs at least 16 letters and digits, in quotes. Make one with: openssl rand -hex 32
    quiet: true
  run_once: true

- name: Check the switch
  ansible.builtin.assert:
    that: assent_run_scripts | default(true) is boolean
    fail_msg: assent_run_scripts must be true or false, without quotes.
    quiet: true
  any_errors_fatal: true

- name: Stop before an unwanted witness table
  ansible.builtin.assert:
    that: assent_witness | default(true) is true
    fail_msg: >-
      assent_witness is gone, because every database gets the table assent.witness. Remove the variable. To do without
      the table, add witness=off to the settings of each such database.
    quiet: true
  any_errors_fatal: true

# YAML reads an unquoted off as false.
- name: Check the mode of TLS
  ansible.builtin.assert:
    that: assent_tls | default('require') in ['require', 'prefer']
    fail_msg: >-
      {{ 'assent_tls cannot be off, because TLS is always on. Remove the variable; TLS needs no certificates.'
         if assent_tls | default('') in ['off', false] else 'assent_tls must be require or prefer.' }}
    quiet: true
  any_errors_fatal: true

- name: List the packages
  ansible.builtin.set_fact:
    _assent_package_files: "{{ query('fileglob', assent_packages | expanduser ~ '/*.deb') | sort }}"

- name: Check that there are packages
  ansible.builtin.assert:
    that: _assent_package_files | length > 0
    fail_msg: '{{ assent_packages }} has no packages. Build them with "make deb", and copy them there.'
    quiet: true
  run_once: true
