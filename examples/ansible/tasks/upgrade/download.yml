# The group still works, so the downloads do not lengthen the pause, and a broken mirror causes none.

- name: Update apt's lists # noqa: command-instead-of-module (the module needs python3-apt)
  ansible.builtin.command: apt-get update
  changed_when: false

- name: Download the packages
  ansible.builtin.command:
    argv: "{{ _assent_apt_command + ['--download-only'] }}"
  changed_when: false
