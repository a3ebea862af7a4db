# Runs the new release's SQL scripts, once all machines have it. A database that refuses them only causes a warning,
# because the inventory need not have an administrator's password.

- name: Ask doctor about the agent's accounts
  ansible.builtin.command: txadmin --json doctor
  register: assent_accounts_answer
  changed_when: false
  failed_when: false

# A script would grant again what the operator has revoked, and would add an account for any host beside a narrower one.
# Doctor shows those two facts only in its sentences. If a sentence changes, the database is left to the operator.
- name: Find the databases whose account is as setup has made it
  ansible.builtin.set_fact:
    assent_with_usual_account: >-
      {{ (with_both_roles + with_any_host | reject('in', without_connection_admin) | list) | unique | list }}
  vars:
    all_findings: >-
      {{ (assent_accounts_answer.stdout | default('{}', true) | from_json).subjects | default([]) | subelements('findings') }}
    with_both_roles: >-
      {{ all_findings | selectattr('1.check', '==', 'can end backends')
         | selectattr('1.text', 'search', 'can end the sessions of staged') | map(attribute='0.subject') | list }}
    with_any_host: >-
      {{ all_findings | selectattr('1.check', '==', 'connection') | selectattr('1.text', 'search', ', as .*@%$')
         | map(attribute='0.subject') | list }}
    without_connection_admin: "{{ all_findings | selectattr('1.check', '==', 'deadlocks') | map(attribute='0.subject') | list }}"

- name: Run the script of a database
  ansible.builtin.include_tasks: script.yml
  loop: "{{ assent_present_sql | select('in', assent_with_usual_account) | list }}"
  loop_control:
    loop_var: assent_name

- name: Name the databases whose account differs
  ansible.builtin.include_tasks: warn.yml
  vars:
    left_out: "{{ assent_present_sql | reject('in', assent_with_usual_account) | list }}"
    assent_warning: >-
      The playbook has not run the SQL script in {{ left_out | join(', ') }}, because the agent's account there has fewer
      rights or hosts than setup gives it, or doctor could not examine it. {{ assent_scripts_advice }} Afterwards revoke
      again what the agent must not have.
  when: left_out != []

- name: Name the databases that the inventory lacks
  ansible.builtin.include_tasks: warn.yml
  vars:
    unlisted: >-
      {{ assent_resources | selectattr('kind', 'in', assent_sql_kinds) | map(attribute='resource')
         | reject('in', assent_databases) | list }}
    assent_warning: The inventory does not list {{ unlisted | join(', ') }}. {{ assent_scripts_advice }}
  when: unlisted != []

- name: Check the agent
  ansible.builtin.import_tasks: confirm.yml
