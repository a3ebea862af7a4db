"""install-deps on a Debian that pretends to be another system. apt-get only records its arguments."""
import fcntl
import subprocess

import pytest

from machine import Machine


@pytest.fixture(autouse=True)
def lack_nanomsg_and_raft(machine: Machine) -> None:
    machine.offer_raft("0.18.1")
    machine.replace_program("apt-get", 'echo "$*" >>apt.log')
    machine.replace_program("pkg-config",
                            '{ [ "$2" != nanomsg ] || grep -s nanomsg apt.log; } && /usr/bin/pkg-config "$@"')


def install(machine: Machine, release: str, fails: bool = False) -> str:
    (machine.folder / "os-release").write_text(release.replace(" ", "\n"))
    return machine.run("unshare --mount sh -ec 'mount --bind os-release /etc/os-release; "
                       "mount --bind -o ro /etc/apt /etc/apt; tests/tools/install-deps demo'", fails)


def test_ubuntu_gets_no_backports_and_no_libraft(machine: Machine) -> None:
    install(machine, "ID=ubuntu ID_LIKE=debian")
    assert install(machine, "ID=ubuntu ID_LIKE=debian") == ""
    assert machine.run("cat apt.log") == ("-q -y --no-remove check\n-q -y --no-remove update\n"
                                          "-q -y --no-remove install --no-install-recommends libnanomsg-dev\n")


def test_fedora_gets_the_command(machine: Machine) -> None:
    assert install(machine, "ID=fedora", fails=True).endswith(" sudo dnf install nanomsg-devel\n")
    assert not (machine.folder / "apt.log").exists()


def test_a_user_without_sudo_gets_the_command_for_root(machine: Machine) -> None:
    machine.replace_program("id", "echo 1000")
    machine.replace_program("sudo", "exit 1")
    command = install(machine, "ID=debian", fails=True).splitlines()[-1].strip()
    assert command == f"cd '{machine.folder}' && tests/tools/install-deps demo"
    machine.run("echo nanomsg >apt.log")
    assert "make will build it from its source" in install(machine, "ID=debian")


@pytest.mark.parametrize("argument, packages", [("demo", "libnanomsg-dev libraft-dev"), ("nginx", "nginx")])
def test_the_packages_are_named_before_the_password(machine: Machine, argument: str, packages: str) -> None:
    machine.replace_program("id", "echo 1000")
    machine.replace_program("sudo", "echo Password:; exit 1")
    output = machine.run("unshare --mount sh -ec 'mount -t tmpfs tmpfs /usr/sbin; "
                         f"tests/tools/install-deps {argument}'", fails=True)
    assert output.startswith(f"install-deps: about to install {packages}\nPassword:\n")


@pytest.mark.parametrize("lock", ["lock-frontend", "lists/lock", "archives/lock"])
def test_it_waits_for_another_apt(machine: Machine, lock: str) -> None:
    """The real apt-get takes the locks, in a folder without sources or packages."""
    apt = machine.folder / "apt"
    machine.run("mkdir -p apt/{lists,archives}/partial apt/{apt.conf,sources.list}.d; touch apt/status")
    (apt / "config").write_text(f'Dir::Etc "{apt}"; Dir::State "{apt}"; Dir::Cache "{apt}"; Dir::Log "{apt}";'
                                f'Dir::State::Status "{apt}/status";\n')
    machine.replace_program("apt-get", f'APT_CONFIG={apt}/config /usr/bin/apt-get "${{4/install/clean}}" && '
                                       'echo "$*" >>apt.log')
    with (apt / lock).open("w") as held:
        fcntl.lockf(held, fcntl.LOCK_EX)
        process = subprocess.Popen(["tests/tools/install-deps", "demo"], cwd=machine.folder, text=True,
                                   env=dict(machine.environment, RAFT_SOURCE="raft"), stderr=subprocess.PIPE)
        waiting = next((line for line in process.stderr if "waiting" in line), "")
    assert process.communicate(timeout=120)[1] == "" and process.returncode == 0
    assert f"for another apt. Could not get lock {apt / lock}" in waiting
    assert machine.run("cut -d ' ' -f 4 apt.log").split() == ["check", "update", "install"]
