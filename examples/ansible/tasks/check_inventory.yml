# hostvars has your variables but not those of vars.yml. It also has facts, so this runs only before the first one.
- name: Warn of unknown variables
  ansible.builtin.include_tasks: warn.yml
  vars:
    unknown: >-
      {{ hostvars[inventory_hostname].keys() | select('match', 'assent_') | reject('in', assent_known_variables) | sort }}
    assent_warning: >-
      The playbook does not know {{ unknown | join(', ') }}. Compare the spelling with the example's inventory.yml.
  when: assent_package_files is not defined and unknown != []

- name: Check that the settings have values
  ansible.builtin.include_tasks: check_setting.yml
  loop: "{{ query('varnames', '^assent_') | select('in', assent_known_variables) | list }}"
  loop_control:
    loop_var: assent_checked_variable

# A failure of a task with run_once stops all machines.
- name: Check the machines and the directories
  ansible.builtin.assert:
    that:
      - assent_machines | length in [3, 5]
      - assent_packages | default('') is match('[/~]')
      - assent_folders | default('') is match('[/~]')
      - assent_databases | default(none) is mapping
      - assent_applications | default([]) is not string
    fail_msg: >-
      The group "assent" needs three or five machines, absolute paths in assent_packages and assent_folders, a mapping
      in assent_databases, and a list in assent_applications. See inventory.yml.
    quiet: true
  run_once: true

- name: Check the databases
  ansible.builtin.assert:
    that:
      - item is string and item is match('[-._A-Za-z0-9]+$')
      - database is mapping
      - database | reject('in', ['kind', 'settings', 'password', 'admin', 'admin_password', 'state', 'drain']) | list == []
      - database.drain | default(true) is boolean
      - database.state | default('present') in ['present', 'absent']
      - item in assent_absent or database.kind | default('') in assent_clients
      - item in assent_absent or database.settings | default(none) is string
      - database.password | default('') is string and database.admin_password | default('') is string
    fail_msg: >-
      The database {{ item }} needs "kind" ({{ assent_clients | join(', ') }}) and "settings", or "state: absent". It
      may also have "password", "admin" and "admin_password". Put each password in quotes.
    quiet: true
  vars:
    database: "{{ assent_databases[item] }}"
  loop: "{{ assent_databases | list }}"
  run_once: true

- name: Check that a database remains
  ansible.builtin.assert:
    that: assent_present | length > 0
    fail_msg: An agent cannot run without a database. List at least one that is not absent.
    quiet: true
  run_once: true

- name: Check that the applications are named
  ansible.builtin.assert:
    that: assent_applications | default([], true) != []
    fail_msg: Name the database users of your applications in assent_applications, as in [app, billing].
    quiet: true
  when: assent_present_sql != []
  run_once: true

- name: Check the token
  ansible.builtin.assert:
    that: assent_metrics_token is not number and assent_metrics_token | string is match('[-._~+/=A-Za-z0-9]{16,1024}$')
    fail_msg: "assent_metrics_token needs at least 16 letters and digits, in quotes. Make one with: openssl rand -hex 32"
    quiet: true
  when: assent_metrics_token is defined
  run_once: true

- name: Check the switches
  ansible.builtin.assert:
    that: lookup('vars', item, default=false) is boolean
    fail_msg: "{{ item }} must be true or false, without quotes."
    quiet: true
  loop: [assent_witness, assent_run_scripts]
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
    assent_package_files: "{{ query('fileglob', assent_packages | expanduser ~ '/*.deb') | sort }}"

- name: Check that there are packages
  ansible.builtin.assert:
    that: assent_package_files | length > 0
    fail_msg: '{{ assent_packages }} has no packages. Build them with "make deb", and copy them there.'
    quiet: true
  run_once: true
