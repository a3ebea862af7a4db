# unregister.yml ends the removal, once no agent has these databases.

- name: Drain the databases
  ansible.builtin.command:
    argv: [txadmin, resource, drain, "{{ item }}"]
  loop: "{{ assent_to_drain }}"
  when: assent_is_inviter
  changed_when: true

- name: Delete their lines
  ansible.builtin.lineinfile:
    path: /etc/assent/txagentd.conf
    regexp: "{{ assent_database_line }}"
    state: absent
  loop: "{{ assent_to_remove }}"

- name: Delete their names from the setting serve
  ansible.builtin.lineinfile:
    path: /etc/assent/txagentd.conf
    regexp: '^[^#\w]*serve[ \t]*='
    line: serve = {{ remaining | join(',') }}
    state: "{{ 'present' if remaining else 'absent' }}"
  vars:
    remaining: "{{ assent_served | reject('in', assent_absent) | list }}"
  when: remaining != assent_served

- name: Restart the agent
  ansible.builtin.systemd:
    name: txagentd
    state: restarted
  timeout: 180

- name: Delete their passwords
  ansible.builtin.file:
    path: /etc/assent/db-{{ item }}.password
    state: absent
  loop: "{{ assent_to_remove }}"
