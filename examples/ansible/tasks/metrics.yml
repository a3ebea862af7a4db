# Each daemon has its own copy of the token, because a token's file must be private to its reader.

- name: Wait until the group can spare this node
  ansible.builtin.import_tasks: await_nodes.yml

- name: Write the token
  ansible.builtin.copy:
    content: "{{ assent_metrics_token | string }}"
    dest: "{{ _assent_item.token_file }}"
    owner: "{{ _assent_item.user }}"
    mode: "0600"
  loop: "{{ _assent_daemons }}"
  loop_control:
    loop_var: _assent_item
  no_log: true

# An address and host names that are set already stay.
- name: Write the endpoint's settings
  ansible.builtin.lineinfile:
    path: /etc/assent/{{ _assent_daemon.name }}.conf
    regexp: '^[^#\w]*{{ _assent_setting }}[ \t]*='
    line: "{{ _assent_setting }} = {{ _assent_settings[_assent_setting] }}"
  vars:
    _assent_daemon: "{{ _assent_item[0] }}"
    _assent_setting: "{{ _assent_item[1] }}"
    _assent_settings:
      http_token_file: "{{ _assent_daemon.token_file }}"
      http_hosts: "{{ inventory_hostname }}"
      http_listen: "*:{{ _assent_daemon.http_port }}"
  loop: "{{ _assent_daemons | product(['http_token_file', 'http_hosts', 'http_listen']) | list }}"
  loop_control:
    loop_var: _assent_item
    label: "{{ _assent_daemon.name }} {{ _assent_setting }}"
  when: >-
    _assent_setting == 'http_token_file' or _assent_setting not in _assent_settings_by_daemon[_assent_daemon.name]

- name: Restart the daemons
  ansible.builtin.systemd:
    name: "{{ _assent_item }}"
    state: restarted
  loop: "{{ _assent_daemons | map(attribute='name') | list }}"
  loop_control:
    loop_var: _assent_item
  timeout: 180

- name: Wait until the node is back
  ansible.builtin.import_tasks: await_nodes.yml
