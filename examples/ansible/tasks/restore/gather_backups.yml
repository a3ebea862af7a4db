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

# A restore that was given up may have the only copy of a survivor's log.
- name: Find the ledgers of earlier restores
  ansible.builtin.find:
    paths: "{{ assent_restores }}"
    patterns: ledger
    recurse: true
  register: assent_earlier
  delegate_to: localhost
  become: false

- name: List the backups on your side, by the names of their copies
  ansible.builtin.set_fact:
    assent_own_backups: >-
      {{ dict(earlier | map('basename') | map('regex_replace', '$', '.backup') | zip(earlier | map('regex_replace', '$', '/ledger.backup')))
         | combine({'fetched.backup': assent_fetched_backup})
         | combine({'named.backup': assent_backup | expanduser} if assent_backup is defined else {}) }}
  vars:
    earlier: "{{ assent_earlier.files | map(attribute='path') | map('dirname') | map('dirname') | list }}"

- name: Copy them
  ansible.builtin.copy:
    src: "{{ item.value }}"
    dest: "{{ assent_restore_dir }}/{{ item.key }}"
    mode: "0600"
  loop: "{{ assent_own_backups | dict2items }}"
  when: item.value is file
  delegate_to: localhost
  become: false

# A backup begins with a magic number and a version, the group's id, and the log index. Its ledger then repeats the id,
# followed by the number of the next session. All numbers have their lowest byte first.
- name: Read their headers
  ansible.builtin.command:
    argv: [od, -An, -v, -tx1, -N64, "{{ item }}"]
  loop: "{{ query('fileglob', assent_restore_dir ~ '/*.backup') | sort }}"
  register: assent_headers
  changed_when: false
  delegate_to: localhost
  become: false

# The index starts anew after a restore, but the number of the next session only rises. So `order` has that first.
- name: List them
  ansible.builtin.set_fact:
    assent_ledgers: "{{ assent_ledgers | default([]) + [ledger] }}"
  vars:
    bytes: "{{ item.stdout.split() }}"
    after_id: "{{ (bytes[32:] | join(' ')).partition(bytes[8:16] | join(' ') or '-')[2].split() }}"
    file: "{{ item.item | basename }}"
    ledger:
      file: "{{ file }}"
      origin: "{{ assent_own_backups[file] | default(file | regex_replace('-timer.backup$', ':/var/backups/assent/assent.backup')) }}"
      is_backup: "{{ bytes[:8] | join(' ') == '41 53 4e 42 01 00 00 00' }}"
      group: "group {{ bytes[8:16] | reverse | join }}"
      order: "session {{ after_id[:8] | reverse | join }}, index {{ bytes[16:24] | reverse | join }}"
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
      {% for one in assent_ledgers %}
      {{ one.origin }}: {{ one.group }}
      {% endfor %}
      {% for survivor in assent_restore_plan.survivors %}
      the node on {{ survivor }}: group {{ hostvars[survivor].assent_status.group }}
      {% endfor %}
  when: >-
    (assent_ledgers | map(attribute='group') | list
     + assent_restore_plan.survivors | map('extract', hostvars, ['assent_status', 'group'])
       | map('regex_replace', '^', 'group ') | list) | unique | length > 1
