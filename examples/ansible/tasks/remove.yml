# unregister.yml ends the removal, once no agent has these databases.

- name: Drain the databases
  ansible.builtin.command:
    argv: [txadmin, resource, drain, "{{ _assent_item }}"]
  loop: "{{ _assent_to_drain }}"
  loop_control:
    loop_var: _assent_item
  when: _assent_is_inviter
  changed_when: true

- name: Delete their lines
  ansible.builtin.lineinfile:
    path: /etc/assent/txagentd.conf
    regexp: "{{ _assent_database_line }}"
    state: absent
  loop: "{{ _assent_to_remove }}"
  loop_control:
    loop_var: _assent_item

- name: Delete their names from the setting serve
  ansible.builtin.lineinfile:
    path: /etc/assent/txagentd.conf
    regexp: '^[^#\w]*serve[ \t]*='
    line: serve = {{ _assent_staying | join(',') }}
    state: "{{ 'present' if _assent_staying else 'absent' }}"
  vars:
    _assent_staying: "{{ _assent_served | reject('in', _assent_absent) | list }}"
  when: _assent_staying != _assent_served

- name: Restart the agent
  ansible.builtin.systemd:
    name: txagentd
    state: restarted
  timeout: 180

- name: Delete their passwords
  ansible.builtin.file:
    path: /etc/assent/db-{{ _assent_item }}.password
    state: absent
  loop: "{{ _assent_to_remove }}"
  loop_control:
    loop_var: _assent_item

# Setup makes one password for all databases of a kind. The SQL kinds keep theirs, because the agent's account still has
# that password when a database is added again.
- name: Delete the password for Redis with its last database
  ansible.builtin.file:
    path: /etc/assent/redis.pass
    state: absent
  vars:
    # Each line begins with the kind. An unlisted database may be only in the agent's file, or only in the registry.
    _assent_lines: >-
      {{ _assent_agent_settings | dict2items | selectattr('key', 'match', 'resource[.]') | list }}
    _assent_gone: "{{ _assent_absent | map('regex_replace', '^', 'resource.') | list }}"
    _assent_removed: >-
      {{ _assent_lines | selectattr('key', 'in', _assent_gone) | map(attribute='value') | list
         + _assent_resources | selectattr('resource', 'in', _assent_absent) | map(attribute='kind') | list }}
    _assent_others: "{{ _assent_resources | rejectattr('resource', 'in', _assent_absent) | list }}"
    _assent_staying: >-
      {{ _assent_lines | rejectattr('key', 'in', _assent_gone) | map(attribute='value') | list
         + _assent_others | map(attribute='kind') | list + _assent_others | map(attribute='settings', default='') | list
         + _assent_present | map('extract', _assent_databases, 'kind') | list }}
  when:
    - _assent_removed | map('string') | select('match', 'redis') | list != []
    - _assent_staying | map('string') | select('search', '^redis|/redis[.]pass') | list == []
  register: _assent_deleted

- name: Warn that the servers keep that password # noqa: no-handler (a handler cannot be part of a step)
  ansible.builtin.include_tasks: warn.yml
  vars:
    _assent_warning: >-
      No Redis database remains, so the agent's password for Redis is deleted. Drop the user assent_agent on those
      servers, because it would keep the old password if you add one of them again.
  when: _assent_deleted is changed
