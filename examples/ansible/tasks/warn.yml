# Shows _assent_warning. doctor.yml repeats it at the end of the run.

- name: Warn
  ansible.builtin.debug:
    msg: "Warning: {{ _assent_warning }}"

- name: Keep the warning for the end
  ansible.builtin.set_fact:
    _assent_kept_warnings: "{{ _assent_kept_warnings | default([]) + [_assent_warning] }}"
