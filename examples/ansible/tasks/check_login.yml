# Stops unless the agent _assent_name_here can log in to the database _assent_name anew. Other checks of the test may
# fail, and so may other agents.

- name: Try a new login
  vars:
    _assent_own_checks: >-
      {{ (_assent_login_test.stdout | default('{}', true) | from_json).agents | default([])
         | selectattr('agent', '==', _assent_name_here) | map(attribute='tested.checks', default=[]) | flatten }}
    _assent_refusals: >-
      {{ _assent_own_checks | selectattr('check', 'in', ['connection', 'login']) | rejectattr('ok') | list }}
  block:
    - name: Run txadmin resource test
      ansible.builtin.command:
        argv: [txadmin, --json, resource, test, "{{ _assent_name }}"]
      register: _assent_login_test
      until: _assent_own_checks != [] and _assent_refusals == []
      retries: 3
      delay: 2
      changed_when: false
      failed_when: false
      ignore_errors: true # the next task explains it

    - name: Report that the agent cannot log in
      ansible.builtin.fail:
        msg: >-
          The agent on {{ inventory_hostname }} cannot log in to {{ _assent_name }} with the new files, so the remaining
          machines stay as they are. The agent reports:
          {{ _assent_refusals | map(attribute='text') | join('; ') or 'nothing' }}. Check the server, and the settings
          and files in the inventory.
      when: _assent_own_checks == [] or _assent_refusals != []
