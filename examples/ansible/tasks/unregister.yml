- name: Remove the databases from the group
  ansible.builtin.command:
    argv: [txadmin, resource, remove, "{{ _assent_item }}"]
  loop: "{{ _assent_to_unregister }}"
  loop_control:
    loop_var: _assent_item
  register: _assent_removal
  until: _assent_removal.rc == 0 # the leader may not have heard the last agent yet
  retries: 5
  delay: 2
  changed_when: true
