# Records the step assent_mark; see vars-restore.yml. Optional: assent_mark_text.

- name: Record the step {{ assent_mark }}
  ansible.builtin.copy:
    content: "{{ assent_mark_text | default('') }}\n"
    dest: "{{ assent_restore_dir }}/steps/{{ assent_mark }}"
    mode: "0600"
  delegate_to: localhost
  become: false
