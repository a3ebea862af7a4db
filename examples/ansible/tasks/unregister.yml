- name: Remove the databases from the group
  ansible.builtin.command:
    argv: [txadmin, resource, remove, "{{ item }}"]
  loop: "{{ assent_to_unregister }}"
  register: assent_removal
  until: assent_removal.rc == 0 # the leader may not have heard the last agent yet
  retries: 5
  delay: 2
  changed_when: true
