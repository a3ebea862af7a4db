# Copies each backup into the restore's directory, and lists them in assent_ledgers.

- name: Fetch the timers' backups
  ansible.builtin.fetch:
    src: /var/backups/assent/assent.backup
    dest: "{{ assent_restore_dir }}/{{ item }}-timer.backup"
    flat: true
    fail_on_missing: false
  delegate_to: "{{ item }}"
  loop: "{{ ansible_play_hosts }}"

- name: Stop if the named backup is missing
  ansible.builtin.fail:
    msg: "assent_backup must be the absolute path of a file on your machine, but it is {{ assent_backup }}."
  when: assent_backup is defined and not (assent_backup is match('[/~]') and assent_backup | expanduser is file)

- name: Copy the backups on your side
  ansible.builtin.copy:
    src: "{{ item.value }}"
    dest: "{{ assent_restore_dir }}/{{ item.key }}"
    mode: "0600"
  loop: "{{ assent_own_backups | dict2items }}"
  when: item.value is file
  delegate_to: localhost
  become: false

# A backup begins with a magic number and a version, the group's id, and the log index. See docs/internals/formats.md.
- name: Read their headers
  ansible.builtin.command:
    argv: [od, -An, -v, -tx1, -N24, "{{ item }}"]
  loop: "{{ query('fileglob', assent_restore_dir ~ '/*.backup') | sort }}"
  register: assent_headers
  changed_when: false
  delegate_to: localhost
  become: false

- name: List them
  ansible.builtin.set_fact:
    assent_ledgers: "{{ assent_ledgers | default([]) + [ledger | combine({'log_index': bytes[16:] | reverse | join | int(base=16)})] }}"
  vars:
    bytes: "{{ item.stdout.split() }}"
    file: "{{ item.item | basename }}"
    ledger:
      file: "{{ file }}"
      origin: "{{ assent_own_backups[file] | default(file | regex_replace('-timer.backup$', ':/var/backups/assent/assent.backup')) }}"
      is_backup: "{{ bytes | length == 24 and bytes[:8] | join(' ') == '41 53 4e 42 01 00 00 00' }}"
      group: "group {{ bytes[8:16] | reverse | join }}"
  loop: "{{ assent_headers.results }}"
  loop_control:
    label: "{{ file }}"

- name: Note that there may be none
  ansible.builtin.set_fact:
    assent_ledgers: "{{ assent_ledgers | default([]) }}"

- name: Stop if a file is no backup
  ansible.builtin.fail:
    msg: >-
      {{ others | join(', ') }} is no file from "txadmin backup". Move it away, or name another. For the ledger of a
      restore point, see "Restore points and dumps" in the manual.
  vars:
    others: "{{ assent_ledgers | rejectattr('is_backup') | map(attribute='origin') | list }}"
  when: others != []

- name: Stop if they belong to different groups
  ansible.builtin.fail:
    msg: |-
      The ledgers belong to different groups. Move the wrong ones away.
      {% for ledger in assent_ledgers %}
      {{ ledger.origin }}: {{ ledger.group }}
      {% endfor %}
      {% for survivor in assent_restore_plan.survivors %}
      the node on {{ survivor }}: group {{ hostvars[survivor].assent_status.group }}
      {% endfor %}
  when: >-
    (assent_ledgers | map(attribute='group') | list
     + assent_restore_plan.survivors | map('extract', hostvars, ['assent_status', 'group'])
       | map('regex_replace', '^', 'group ') | list) | unique | length > 1
