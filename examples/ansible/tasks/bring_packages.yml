# Copies the packages into apt's cache, and finds out whether apt would install anything, or another release.

- name: Copy the packages
  ansible.builtin.copy:
    src: "{{ _assent_item }}"
    dest: /var/cache/apt/archives/
    mode: "0644"
  loop: "{{ _assent_package_files }}"
  loop_control:
    loop_var: _assent_item
    label: "{{ _assent_item | basename }}"

- name: Find the database clients that setup lacks
  ansible.builtin.shell: |
    for program in {{ _assent_item.programs }}; do
        command -v "$program" >/dev/null && exit
    done
    echo {{ _assent_item.package }}
  loop: >-
    {{ _assent_present | map('extract', _assent_databases, 'kind') | map('extract', _assent_clients) | unique | list }}
  loop_control:
    loop_var: _assent_item
    label: "{{ _assent_item.package }}"
  register: _assent_lacking
  changed_when: false
  check_mode: false

- name: Make apt's command
  ansible.builtin.set_fact:
    _assent_apt_command: >-
      {{ ['apt-get', 'install', '--yes', '--no-remove', '--no-install-recommends', '-oDPkg::Lock::Timeout=600']
         + _assent_package_files | map('basename') | map('regex_replace', '^', '/var/cache/apt/archives/') | list
         + _assent_lacking.results | map(attribute='stdout') | select | list }}

- name: Ask apt for its plan
  ansible.builtin.command:
    argv: "{{ _assent_apt_command + ['--simulate'] }}"
  register: _assent_apt_plan
  changed_when: false
  failed_when: false # its lists may be old
  check_mode: false

# apt may have no plan, and an upgrade stops the group, so compare the versions themselves.
- name: Find the programs that have another release # noqa: risky-shell-pipe (the bars are no pipes)
  ansible.builtin.shell: |
    for file in {{ _assent_package_files | map('basename') | map('quote') | join(' ') }}; do
        [ -e "$file" ] || { echo "$file"; continue; } # with --check, a new file is not copied
        package=$(dpkg-deb --field "$file" Package) || exit
        case $package in assent-coordinator | assent-agent | assent-tools)
            [ "$(dpkg-query --show --showformat '${Version}' "$package")" = "$(dpkg-deb --field "$file" Version)" ] || echo "$package"
        esac
    done
  args:
    chdir: /var/cache/apt/archives
  register: _assent_outdated
  changed_when: false
  check_mode: false

- name: Note whether the machine needs packages
  ansible.builtin.set_fact:
    _assent_needs_packages: "{{ _assent_apt_plan.rc != 0 or _assent_apt_plan.stdout is search('(?m)^(Inst|Conf) ') }}"
    _assent_needs_upgrade: "{{ _assent_has_data and _assent_outdated.stdout != '' }}"
