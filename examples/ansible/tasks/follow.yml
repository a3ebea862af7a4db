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

- name: Tell the operator about the applications' files
  ansible.builtin.debug:
    msg: >-
      {{ inventory_hostname }} is new. Give the applications its /etc/assent/keys and /etc/assent/group.env now. Without
      them, an application cannot start while this machine leads.
  when: not assent_has_data
