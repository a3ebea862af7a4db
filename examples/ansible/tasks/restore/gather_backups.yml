# Copies each backup into the restore's directory, and lists them in _assent_ledgers.

- name: Fetch the timers' backups
  ansible.builtin.fetch:
    src: /var/backups/assent/assent.backup
    dest: "{{ _assent_restore_dir }}/{{ _assent_item }}-timer.backup"
    flat: true
    fail_on_missing: false
  delegate_to: "{{ _assent_item }}"
  loop: "{{ ansible_play_hosts }}"
  loop_control:
    loop_var: _assent_item

- name: Stop if the named backup is missing
  ansible.builtin.fail:
    msg: "assent_backup must be the absolute path of a file on your machine, but it is {{ assent_backup }}."
  when: assent_backup is defined and not (assent_backup is match('[/~]') and assent_backup | expanduser is file)

# A restore that was given up may have the only copy of a survivor's log.
- name: Find the ledgers of earlier restores
  ansible.builtin.find:
    paths: "{{ _assent_restores }}"
    patterns: ledger
    recurse: true
  register: _assent_earlier
  delegate_to: localhost
  become: false

- name: List the backups on your side, by the names of their copies
  ansible.builtin.set_fact:
    _assent_own_backups: >-
      {{ dict(_assent_earlier_dirs | map('basename') | map('regex_replace', '$', '.backup')
              | zip(_assent_earlier_dirs | map('regex_replace', '$', '/ledger.backup')))
         | combine({'fetched.backup': _assent_fetched_backup})
         | combine({'named.backup': assent_backup | expanduser} if assent_backup is defined else {}) }}
  vars:
    _assent_earlier_dirs: "{{ _assent_earlier.files | map(attribute='path') | map('dirname') | map('dirname') | list }}"

- name: Copy them
  ansible.builtin.copy:
    src: "{{ _assent_item.value }}"
    dest: "{{ _assent_restore_dir }}/{{ _assent_item.key }}"
    mode: "0600"
  loop: "{{ _assent_own_backups | dict2items }}"
  loop_control:
    loop_var: _assent_item
  when: _assent_item.value is file
  delegate_to: localhost
  become: false

# A backup begins with a magic number and a version, the group's id, and the log index. Its ledger then repeats the id,
# followed by the number of the next session. All numbers have their lowest byte first.
- name: Read their headers
  ansible.builtin.command:
    argv: [od, -An, -v, -tx1, -N64, "{{ _assent_item }}"]
  loop: "{{ query('fileglob', _assent_restore_dir ~ '/*.backup') | sort }}"
  loop_control:
    loop_var: _assent_item
  register: _assent_headers
  changed_when: false
  delegate_to: localhost
  become: false

# The index starts anew after a restore, but the number of the next session only rises. So `order` has that first.
- name: List them
  ansible.builtin.set_fact:
    _assent_ledgers: "{{ _assent_ledgers | default([]) + [_assent_ledger] }}"
  vars:
    _assent_bytes: "{{ _assent_item.stdout.split() }}"
    _assent_after_id: >-
      {{ (_assent_bytes[32:] | join(' ')).partition(_assent_bytes[8:16] | join(' ') or '-')[2].split() }}
    _assent_file: "{{ _assent_item._assent_item | basename }}"
    _assent_ledger:
      file: "{{ _assent_file }}"
      origin: >-
        {{ _assent_own_backups[_assent_file]
           | default(_assent_file | regex_replace('-timer.backup$', ':/var/backups/assent/assent.backup')) }}
      is_backup: "{{ _assent_bytes[:8] | join(' ') == '41 53 4e 42 01 00 00 00' }}"
      group: "group {{ _assent_bytes[8:16] | reverse | join }}"
      order: "session {{ _assent_after_id[:8] | reverse | join }}, index {{ _assent_bytes[16:24] | reverse | join }}"
  loop: "{{ _assent_headers.results }}"
  loop_control:
    loop_var: _assent_item
    label: "{{ _assent_file }}"

- name: Note that there may be none
  ansible.builtin.set_fact:
    _assent_ledgers: "{{ _assent_ledgers | default([]) }}"

- name: Stop if a file is no backup
  ansible.builtin.fail:
    msg: >-
      {{ _assent_others | join(', ') }} is no file from "txadmin backup". Move it away, or name another. For the ledger
      of a restore point, see "Restore points and dumps" in the manual.
  vars:
    _assent_others: "{{ _assent_ledgers | rejectattr('is_backup') | map(attribute='origin') | list }}"
  when: _assent_others != []

- name: Stop if they belong to different groups
  ansible.builtin.fail:
    msg: |-
      The ledgers belong to different groups. Move the wrong ones away.
      {% for _assent_one_ledger in _assent_ledgers %}
      {{ _assent_one_ledger.origin }}: {{ _assent_one_ledger.group }}
      {% endfor %}
      {% for _assent_other_survivor in _assent_restore_plan.survivors %}
      the node on {{ _assent_other_survivor }}: group {{ hostvars[_assent_other_survivor]._assent_status.group }}
      {% endfor %}
  when: >-
    (_assent_ledgers | map(attribute='group') | list
     + _assent_restore_plan.survivors | map('extract', hostvars, ['_assent_status', 'group'])
       | map('regex_replace', '^', 'group ') | list) | unique | length > 1
