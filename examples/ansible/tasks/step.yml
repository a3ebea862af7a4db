# Runs the file assent_step. After a failure, assent_may_change is false on all machines.

- name: Run a step
  block:
    - name: Run {{ assent_step }}
      ansible.builtin.include_tasks: "{{ assent_step }}"
  rescue:
    - name: Note the failure
      ansible.builtin.set_fact:
        assent_failure: "{{ assent_failure | default(inventory_hostname ~ ': ' ~ assent_failure_cause) }}"
