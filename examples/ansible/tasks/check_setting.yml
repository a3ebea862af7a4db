# Evaluates the variable _assent_checked_variable before any other task does. Ansible's error for a broken template
# quotes the value, and elsewhere Ansible would take a value with a mistyped variable for a missing one.

- name: Check that the setting has a value
  any_errors_fatal: true
  block:
    # Before 2.19, Ansible prints a lookup's error despite no_log, so hostvars must meet a broken template first. Later
    # releases print every error, but pass it through filters as a value, and type_debug keeps that from being raised.
    # to_json evaluates the nested values.
    - name: Evaluate the setting
      ansible.builtin.set_fact:
        _assent_has_value: >-
          {{ [hostvars[inventory_hostname].get(_assent_checked_variable), lookup('vars', _assent_checked_variable)]
             | to_json | type_debug
             is not search('Marker') and lookup('vars', _assent_checked_variable) != '' }}
      failed_when: not _assent_has_value
      no_log: true
  rescue:
    - name: Report the setting
      ansible.builtin.fail:
        msg: >-
          {{ _assent_checked_variable }} is empty, names an undefined variable, or has a broken template. Nothing was
          changed. Check the spelling, and your vault. If a password has a brace, write it as in: vault_password:
          !unsafe 'PASSWORD'
