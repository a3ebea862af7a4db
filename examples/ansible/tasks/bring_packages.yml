# Copies the packages into apt's cache, and finds out whether apt would install anything, or another release.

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

# apt may have no plan, and an upgrade stops the group, so compare the versions themselves.
- name: Find the programs that have another release # noqa: risky-shell-pipe (the bars are no pipes)
  ansible.builtin.shell: |
    for file in {{ assent_package_files | map('basename') | map('quote') | join(' ') }}; do
        [ -e "$file" ] || { echo "$file"; continue; } # with --check, a new file is not copied
        package=$(dpkg-deb --field "$file" Package) || exit
        case $package in assent-coordinator | assent-agent | assent-tools)
            [ "$(dpkg-query --show --showformat '${Version}' "$package")" = "$(dpkg-deb --field "$file" Version)" ] || echo "$package"
        esac
    done
  args:
    chdir: /var/cache/apt/archives
  register: assent_outdated
  changed_when: false
  check_mode: false

- name: Note whether the machine needs packages
  ansible.builtin.set_fact:
    assent_needs_packages: "{{ assent_apt_plan.rc != 0 or assent_apt_plan.stdout is search('(?m)^(Inst|Conf) ') }}"
    assent_needs_upgrade: "{{ assent_has_data and assent_outdated.stdout != '' }}"
