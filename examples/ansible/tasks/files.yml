# Copies assent_files. The mark stays until the agent has logged in with them, so a wrong file stops each run at this
# machine.

- name: Mark the files as untested
  ansible.builtin.copy:
    content: ""
    dest: "{{ _assent_files_mark }}"
    mode: "0600"

- name: Copy the files that the settings name
  ansible.builtin.copy:
    src: "{{ _assent_item | expanduser }}"
    dest: /etc/assent/
    owner: assent-agent
    mode: "0600"
  loop: "{{ assent_files | default([]) }}"
  loop_control:
    loop_var: _assent_item
