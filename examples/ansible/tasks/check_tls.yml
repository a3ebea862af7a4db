# Stops before require would refuse a running program. A new leader starts with an empty list, so it must have watched
# for a while. A key that has just moved to TLS stays on the list for a minute.

- name: Wait until doctor lists no key without TLS
  vars:
    report: "{{ (assent_tls_answer.stdout | default('{}', true) | from_json).tls | default({}) }}"
    listed: "{{ report.keys_without_tls | default([]) }}"
    has_watched: "{{ report.watched_ms | default(0) >= 10000 }}"
    lacking: "{{ listed | rejectattr('uses_tls_too') | list }}"
  block:
    - name: Ask doctor for the keys without TLS
      ansible.builtin.command: txadmin --json doctor
      register: assent_tls_answer
      until: has_watched and (listed == [] or lacking != [])
      retries: 20
      delay: 5
      changed_when: false
      failed_when: false
      ignore_errors: true # the next task explains it

    - name: Refuse require
      ansible.builtin.fail:
        msg: >-
          {% if listed %}These keys still connect without TLS:
          {{ (lacking or listed) | map(attribute='name') | unique | join(', ') }}.
          Upgrade their programs, and give them ASSENT_TLS=prefer.
          {% else %}Doctor could not report the keys without TLS, because no leader has lasted.
          {% endif %}This machine stays at prefer. See "Move a running group" in the manual.
      when: listed != [] or not has_watched
