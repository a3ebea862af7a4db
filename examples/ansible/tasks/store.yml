# Writes files into assent_store_directory on your side. assent_store_files maps their names to their content in base64.
# No file takes the place of an earlier one before all are on the disk.

- name: Write the new files on your side
  ansible.builtin.shell:
    cmd: |
      umask 077
      new={{ (assent_store_directory ~ '/' ~ item ~ '.new') | quote }}
      mkdir -p {{ assent_store_directory | quote }} && base64 -d >"$new" && sync "$new" && exit
      rm -f "$new"
      exit 1
    stdin: "{{ assent_store_files[item] }}"
  loop: "{{ assent_store_files | list }}"
  delegate_to: localhost
  become: false
  register: assent_written
  changed_when: false
  failed_when: false
  no_log: true

- name: Stop if a file is incomplete
  ansible.builtin.fail:
    msg: >-
      Cannot write into {{ assent_store_directory }}, so the earlier files stay:
      {{ assent_written.results | map(attribute='stderr', default='') | unique | join(' ') }}
  when: assent_written.results | map(attribute='rc', default=1) | select | list != []

- name: Put the new files in place
  ansible.builtin.shell:
    cmd: |
      for name in {{ assent_store_files | map('quote') | join(' ') }}; do
          cmp -s "$name.new" "$name" || echo "$name"
          mv -f "$name.new" "$name" || exit
      done
      sync .
    chdir: "{{ assent_store_directory }}"
  delegate_to: localhost
  become: false
  register: assent_stored
  changed_when: "'join.json' in assent_stored.stdout_lines" # a backup differs in each run
