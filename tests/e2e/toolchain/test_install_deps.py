"""install-deps on a Debian that pretends to be another system. apt-get only records its arguments."""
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
    assert machine.run("cat apt.log") == ("-q -y --no-remove update\n"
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
