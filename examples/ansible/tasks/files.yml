# Copies assent_files. The mark stays until the agent has logged in with them, so a wrong file stops each run at this
# machine.

- name: Mark the files as untested
  ansible.builtin.copy:
    content: ""
    dest: "{{ assent_files_mark }}"
    mode: "0600"

- name: Copy the files that the settings name
  ansible.builtin.copy:
    src: "{{ item | expanduser }}"
    dest: /etc/assent/
    owner: assent-agent
    mode: "0600"
  loop: "{{ assent_files | default([]) }}"
  register: assent_copied

# Its open connections would hide a wrong file. If setup follows, that restarts the agent.
- name: Restart the agent
  ansible.builtin.systemd:
    name: txagentd
    state: restarted
  timeout: 180
  when: (assent_copied is changed or assent_has_untested_files) and not assent_needs_setup
