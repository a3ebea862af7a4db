# Writes files into assent_storing_into on your side. assent_storing_files maps their names to their content in base64.
# No file takes the place of an earlier one before all are on the disk. An unchanged file is not written, so the
# directory may be read-only.

- name: Write the new files on your side
  ansible.builtin.shell:
    cmd: |
      umask 077
      file={{ (assent_storing_into ~ '/' ~ item) | quote }}
      content=$(cat)
      rm -f "$file.new"
      printf %s "$content" | base64 -d | cmp -s - "$file" && exit
      mkdir -p {{ assent_storing_into | quote }} && printf %s "$content" | base64 -d >"$file.new" && sync "$file.new" && exit
      rm -f "$file.new"
      exit 1
    stdin: "{{ assent_storing_files[item] }}"
  loop: "{{ assent_storing_files | list }}"
  delegate_to: localhost
  become: false
  register: assent_written
  changed_when: false
  failed_when: false
  no_log: true

- name: Stop if a file is incomplete
  ansible.builtin.fail:
    msg: >-
      Cannot write into {{ assent_storing_into }}, so the earlier files stay:
      {{ assent_written.results | map(attribute='stderr', default='') | unique | join(' ') }}
  when: assent_written.results | map(attribute='rc', default=1) | select | list != []

- name: Put the new files in place
  ansible.builtin.shell:
    cmd: |
      for name in {{ assent_storing_files | map('quote') | join(' ') }}; do
          [ -e "$name.new" ] || continue
          mv -f "$name.new" "$name" || exit
          echo "$name"
      done
      sync . || true # some file systems cannot sync a directory
    chdir: "{{ assent_storing_into }}"
  delegate_to: localhost
  become: false
  register: assent_stored
  changed_when: "'join.json' in assent_stored.stdout_lines" # a backup differs in each run
