# Checks that a majority is lost, and that the operator has confirmed it. Chooses the machine for the first node.

- name: Check the loss
  run_once: true
  vars:
    _assent_lost_machines: "{{ _assent_machines | reject('in', _assent_members) | list }}"
    _assent_confirmed: "{{ assent_lost | default('') | string | regex_findall('[-._:A-Za-z0-9]+') }}"
    # Setup restarts the agent, so a machine with a surviving one cannot be the first.
    _assent_candidates: >-
      {{ _assent_lost_machines | reject('in', _assent_missing) | map('extract', hostvars)
         | rejectattr('_assent_has_old_agent')
         | map(attribute='inventory_hostname') | list }}
  block:
    - name: Stop if a majority has its data
      ansible.builtin.assert:
        that: ansible_limit is not defined and 2 * _assent_members | length < _assent_machines | length
        fail_msg: >-
          {% if ansible_limit is defined %}A restore must see all machines. Leave out --limit.
          {% else %}{{ _assent_members | join(', ') }} still have their data, which is a majority, so nothing was
          changed. Start their coordinators, and run "txadmin doctor" there. If a node's data is damaged or an old copy,
          stop it and move its data directory away. It then counts as lost.{% endif %}
        quiet: true

    - name: Stop until the operator confirms the loss
      ansible.builtin.assert:
        that: _assent_confirmed | sort == _assent_lost_machines | sort
        fail_msg: >-
          These machines have no data, or do not answer: {{ _assent_lost_machines | join(', ') }}. Nothing was changed.
          If one of them can be started with its data, do that instead. Otherwise make sure that the lost machines stay
          off for good, because two groups would split each other's transactions. A machine that has lost only its data
          may keep running. To confirm that, add: -e assent_lost={{ _assent_lost_machines | join(',') }}
        quiet: true

    - name: Stop if a folder or a blank machine is missing
      ansible.builtin.assert:
        that: _assent_unsaved == [] and _assent_candidates != []
        fail_msg: >-
          {% if _assent_unsaved %}{{ assent_folders }} has no saved folder for {{ _assent_unsaved | join(', ') }}. Copy
          it there from your file backup. On a machine that has survived, "txadmin setup --save" can still write it.
          {% else %}The restore needs a blank machine. Start one with the name
          {{ _assent_lost_machines | join(' or ') }}, and accept its ssh key. A machine that has lost only its data can
          serve too, once you stop txagentd there. That agent then forgets the lost group's orders, which may leave more
          transactions to you.{% endif %} Nothing was changed.
        quiet: true
      vars:
        _assent_unsaved: "{{ _assent_machines | reject('in', _assent_saved) | list }}"

    - name: Choose the machine for the first node
      ansible.builtin.set_fact:
        _assent_restore_plan:
          name: "{{ now(utc=true, fmt='%Y%m%dT%H%M%SZ') }}"
          survivors: "{{ _assent_members }}"
          first: "{{ _assent_first }}"
        _assent_inviter: "{{ _assent_first }}"
      vars:
        _assent_first: >-
          {{ _assent_candidates | map('extract', hostvars) | selectattr('_assent_is_blank')
             | map(attribute='inventory_hostname') | first | default(_assent_candidates[0]) }}

    - name: Show the plan
      ansible.builtin.debug:
        msg: >-
          Lost: {{ _assent_lost_machines | join(', ') }}. Survivors: {{ _assent_members | join(', ') or 'none' }}.
          The restored group starts on {{ _assent_inviter }}.
      changed_when: ansible_check_mode
