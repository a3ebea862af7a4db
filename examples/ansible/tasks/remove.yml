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

# Setup makes one password for all databases of a kind. The SQL kinds keep theirs, because the agent's account still has
# that password when a database is added again.
- name: Delete the password for Redis with its last database
  ansible.builtin.file:
    path: /etc/assent/redis.pass
    state: absent
  vars:
    # Each line begins with the kind. An unlisted database may be only in the agent's file, or only in the registry.
    lines: >-
      {{ assent_agent_settings | dict2items | selectattr('key', 'match', 'resource[.]') | list }}
    gone: "{{ assent_absent | map('regex_replace', '^', 'resource.') | list }}"
    removed: >-
      {{ lines | selectattr('key', 'in', gone) | map(attribute='value') | list
         + assent_resources | selectattr('resource', 'in', assent_absent) | map(attribute='kind') | list }}
    others: "{{ assent_resources | rejectattr('resource', 'in', assent_absent) | list }}"
    remaining: >-
      {{ lines | rejectattr('key', 'in', gone) | map(attribute='value') | list
         + others | map(attribute='kind') | list + others | map(attribute='settings', default='') | list
         + assent_present | map('extract', assent_databases, 'kind') | list }}
  when:
    - removed | map('string') | select('match', '"?redis') | list != []
    - remaining | map('string') | select('search', '^"?redis|/redis[.]pass') | list == []
  register: assent_deleted

- name: Warn that the servers keep that password # noqa: no-handler (a handler cannot be part of a step)
  ansible.builtin.include_tasks: warn.yml
  vars:
    assent_warning: >-
      No Redis database remains, so the agent's password for Redis is deleted. Drop the user assent_agent on those
      servers, because it would keep the old password if you add one of them again.
  when: assent_deleted is changed
