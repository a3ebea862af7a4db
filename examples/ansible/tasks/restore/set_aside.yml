# Stops the machine's old or empty node, and leaves its agent running. Moves the content of the data directory, because
# the directory itself may be a mount point. `meta` goes first, so that half a directory counts as no data.

- name: Stop txcoordd
  ansible.builtin.systemd:
    name: txcoordd
    state: stopped

- name: Move its data into {{ _assent_aside }}
  ansible.builtin.shell: |
    set -e
    data={{ _assent_found_data_dir | quote }}
    for file in "$data"/meta "$data"/* "$data"/.[!.]*; do
        [ -e "$file" ] && [ "${file##*/}" != lost+found ] || continue
        install -d -m 700 {{ _assent_aside | quote }}
        mv -v --backup=numbered -t {{ _assent_aside | quote }} "$file"
    done
    sync
  register: _assent_moved
  changed_when: _assent_moved.stdout != ''

- name: Note that the machine has no data
  ansible.builtin.set_fact:
    _assent_has_data: false
