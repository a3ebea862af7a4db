# Writes files into _assent_storing_into on your side. _assent_storing_files maps their names to their content in
# base64. No file takes the place of an earlier one before all are on the disk. An unchanged file is not written, so the
# directory may be read-only.

- name: Write the new files on your side
  ansible.builtin.shell:
    cmd: |
      umask 077
      file={{ (_assent_storing_into ~ '/' ~ _assent_item) | quote }}
      content=$(cat)
      rm -f "$file.new"
      printf %s "$content" | base64 -d | cmp -s - "$file" && exit
      mkdir -p {{ _assent_storing_into | quote }} && printf %s "$content" | base64 -d >"$file.new" && sync "$file.new" && exit
      rm -f "$file.new"
      exit 1
    stdin: "{{ _assent_storing_files[_assent_item] }}"
  loop: "{{ _assent_storing_files | list }}"
  loop_control:
    loop_var: _assent_item
  delegate_to: localhost
  become: false
  register: _assent_written
  changed_when: false
  failed_when: false
  no_log: true

- name: Stop if a file is incomplete
  ansible.builtin.fail:
    msg: >-
      Cannot write into {{ _assent_storing_into }}, so the earlier files stay:
      {{ _assent_written.results | map(attribute='stderr', default='') | unique | join(' ') }}
  when: _assent_written.results | map(attribute='rc', default=1) | select | list != []

- name: Put the new files in place
  ansible.builtin.shell:
    cmd: |
      for name in {{ _assent_storing_files | map('quote') | join(' ') }}; do
          [ -e "$name.new" ] || continue
          mv -f "$name.new" "$name" || exit
          echo "$name"
      done
      sync . || true # some file systems cannot sync a directory
    chdir: "{{ _assent_storing_into }}"
  delegate_to: localhost
  become: false
  register: _assent_stored
  changed_when: "'join.json' in _assent_stored.stdout_lines" # a backup differs in each run
