# Runs the file _assent_step. After a failure, _assent_may_change is false on all machines.

- name: Run a step
  block:
    - name: Run {{ _assent_step }}
      ansible.builtin.include_tasks: "{{ _assent_step }}"
  rescue:
    - name: Note the failure
      ansible.builtin.set_fact:
        _assent_failure: "{{ _assent_failure | default(inventory_hostname ~ ': ' ~ _assent_failure_cause) }}"
