# Records the step _assent_mark; see vars-restore.yml. Optional: _assent_mark_text.

- name: Record the step {{ _assent_mark }}
  ansible.builtin.copy:
    content: "{{ _assent_mark_text | default('') }}\n"
    dest: "{{ _assent_restore_dir }}/steps/{{ _assent_mark }}"
    mode: "0600"
  delegate_to: localhost
  become: false
