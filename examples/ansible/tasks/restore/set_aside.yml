# Stops the machine's old or empty node, and leaves its agent running. Moves the content of the data directory, because
# the directory itself may be a mount point. `meta` goes first, so that half a directory counts as no data.

- name: Stop txcoordd
  ansible.builtin.systemd:
    name: txcoordd
    state: stopped

- name: Move its data into {{ assent_aside }}
  ansible.builtin.shell: |
    set -e
    for file in {{ assent_found_data_dir | quote }}/meta {{ assent_found_data_dir | quote }}/* {{ assent_found_data_dir | quote }}/.[!.]*; do
        [ -e "$file" ] && [ "${file##*/}" != lost+found ] || continue
        install -d -m 700 {{ assent_aside | quote }}
        mv -v --backup=numbered -t {{ assent_aside | quote }} "$file"
    done
    sync
  register: assent_moved
  changed_when: assent_moved.stdout != ''

- name: Note that the machine has no data
  ansible.builtin.set_fact:
    assent_has_data: false
