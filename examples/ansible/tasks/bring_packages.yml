# Copies the packages into apt's cache, and finds out whether apt would install anything.

- name: Copy the packages
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: /var/cache/apt/archives/
    mode: "0644"
  loop: "{{ assent_package_files }}"
  loop_control:
    label: "{{ item | basename }}"

- name: Find the database clients that setup lacks
  ansible.builtin.shell: |
    for program in {{ item.programs }}; do
        command -v "$program" >/dev/null && exit
    done
    echo {{ item.package }}
  loop: >-
    {{ assent_present | map('extract', assent_databases, 'kind') | map('extract', assent_clients) | unique | list }}
  loop_control:
    label: "{{ item.package }}"
  register: assent_lacking
  changed_when: false
  check_mode: false

- name: Make apt's command
  ansible.builtin.set_fact:
    assent_apt_command: >-
      {{ ['apt-get', 'install', '--yes', '--no-remove', '--no-install-recommends', '-oDPkg::Lock::Timeout=600']
         + assent_package_files | map('basename') | map('regex_replace', '^', '/var/cache/apt/archives/') | list
         + assent_lacking.results | map(attribute='stdout') | select | list }}

- name: Ask apt for its plan
  ansible.builtin.command:
    argv: "{{ assent_apt_command + ['--simulate'] }}"
  register: assent_apt_plan
  changed_when: false
  failed_when: false # its lists may be old
  check_mode: false

- name: Note whether the machine needs packages
  ansible.builtin.set_fact:
    assent_needs_packages: "{{ assent_apt_plan.rc != 0 or assent_apt_plan.stdout is search('(?m)^(Inst|Conf) ') }}"
