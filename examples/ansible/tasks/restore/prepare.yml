# Only a blank machine gets the packages, because an upgrade would restart a surviving agent.

- name: Install the packages
  when: _assent_is_blank
  block:
    - name: Bring the packages
      ansible.builtin.include_tasks: ../bring_packages.yml
    - name: Install them
      ansible.builtin.include_tasks: ../install.yml
      when: _assent_needs_packages

- name: Start a survivor's node, so that txadmin finds it
  ansible.builtin.systemd:
    name: txcoordd
    state: started
    no_block: true # it is ready only when its group has a leader
  when: _assent_has_data and not _assent_resumes
