- name: Fetch the machine's folder from the inviter
  ansible.builtin.slurp:
    src: "{{ _assent_own_folder }}/join.json"
  delegate_to: "{{ _assent_inviter }}"
  register: _assent_invitation
  no_log: true

- name: Take the inviter's databases
  ansible.builtin.include_tasks: join.yml
  vars:
    _assent_folder_text: "{{ _assent_invitation.content | b64decode | string }}"
    _assent_renewed: "{{ _assent_changed_databases }}"

- name: Tell the operator about the applications' files
  ansible.builtin.debug:
    msg: >-
      {{ inventory_hostname }} is new. Give the applications its /etc/assent/keys and /etc/assent/group.env now. Without
      them, an application cannot start while this machine leads.
  when: not _assent_has_data
