# Each daemon has its own copy of the token, because a token's file must be private to its reader.

- name: Wait until the group can spare this node
  ansible.builtin.import_tasks: await_nodes.yml

- name: Write the token
  ansible.builtin.copy:
    content: "{{ assent_metrics_token | string }}"
    dest: "{{ item.token_file }}"
    owner: "{{ item.user }}"
    mode: "0600"
  loop: "{{ assent_daemons }}"
  no_log: true

# An address and host names that are set already stay.
- name: Write the endpoint's settings
  ansible.builtin.lineinfile:
    path: /etc/assent/{{ daemon.name }}.conf
    regexp: '^[^#\w]*{{ setting }}[ \t]*='
    line: "{{ setting }} = {{ settings[setting] }}"
  vars:
    daemon: "{{ item[0] }}"
    setting: "{{ item[1] }}"
    settings:
      http_token_file: "{{ daemon.token_file }}"
      http_hosts: "{{ inventory_hostname }}"
      http_listen: "*:{{ daemon.http_port }}"
  loop: "{{ assent_daemons | product(['http_token_file', 'http_hosts', 'http_listen']) | list }}"
  loop_control:
    label: "{{ daemon.name }} {{ setting }}"
  when: setting == 'http_token_file' or assent_settings_by_daemon[daemon.name][setting] | default('') is match(assent_unset)

- name: Warn of a token in clear text
  ansible.builtin.include_tasks: warn.yml
  vars:
    assent_warning: >-
      The metrics use HTTP, so their token crosses the network in clear text. Set http_tls_cert and http_tls_key on each
      machine: see "HTTPS" on the manual's page "Monitoring".
  when: >-
    assent_settings_by_daemon.values() | rejectattr('http_tls_cert', 'defined') | map(attribute='http_listen', default='')
    | reject('match', '"?(127[.]|localhost:|.::1.:)') | list != []

- name: Restart the daemons
  ansible.builtin.systemd:
    name: "{{ item }}"
    state: restarted
  loop: "{{ assent_daemons | map(attribute='name') | list }}"
  timeout: 180

- name: Wait until the node is back
  ansible.builtin.import_tasks: await_nodes.yml
