# Shows assent_warning. doctor.yml repeats it at the end of the run.

- name: Warn
  ansible.builtin.debug:
    msg: "Warning: {{ assent_warning }}"

- name: Keep the warning for the end
  ansible.builtin.set_fact:
    assent_kept_warnings: "{{ assent_kept_warnings | default([]) + [assent_warning] }}"
