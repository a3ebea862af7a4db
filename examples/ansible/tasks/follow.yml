- name: Fetch the machine's folder from the inviter
  ansible.builtin.slurp:
    src: "{{ assent_own_folder }}/join.json"
  delegate_to: "{{ assent_inviter }}"
  register: assent_invitation
  no_log: true

- name: Take the inviter's databases
  ansible.builtin.include_tasks: join.yml
  vars:
    assent_folder_text: "{{ assent_invitation.content | b64decode | string }}"
    assent_renewed: "{{ assent_changed_databases }}"
