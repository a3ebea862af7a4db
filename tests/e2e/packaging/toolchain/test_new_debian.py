"""Our targets with the real apt, on a minimal Debian 12."""
import subprocess
from pathlib import Path

import pytest

from machine import ROOT, Machine

ROOT_TOOL = ROOT / "tests/e2e/packaging/debian/root"
APT_SETTINGS = "grep -rs . /etc/apt/sources.list* /etc/apt/preferences*"


class Debian:
    """A disposable system, with the source in a home that only its owner can enter."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        subprocess.run([ROOT_TOOL, "make", "12", folder], cwd=ROOT, check=True)
        source = folder / "home/user/assent"
        source.mkdir()
        self.machine = Machine(source)
        self.run("""apt-get update; apt-get install -y make sudo; chown -R user: ..; chmod 700 ..
            printf '%s\\n' 'Defaults !fqdn' 'user ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/user""", "root")

    def run(self, command: str, account: str = "user", fails: bool = False) -> str:
        self.machine.environment["COMMAND"] = f"cd /home/user/assent; {command}"
        return self.machine.run(f'cd "{ROOT}"; "{ROOT_TOOL}" as-{account} {self.folder} bash -ec "$COMMAND"',
                                fails)

    def list_packages(self) -> set[str]:
        return set(self.run("dpkg --get-selections | awk -F '[:\t]' '/\tinstall/ { print $1 }'").split())


@pytest.fixture
def debian(tmp_path: Path) -> Debian:
    return Debian(tmp_path / "debian")


def test_make_deb_installs_only_its_tools_despite_a_stale_source(debian: Debian) -> None:
    debian.run("echo deb file:/gone bookworm main >/etc/apt/sources.list.d/stale.list; "
               "rm -r /var/lib/apt/lists/*", "root")
    settings = debian.run(APT_SETTINGS)
    # `make test-deb` tests the build itself.
    output = debian.run("eval \"$(make --dry-run deb | grep install-deps)\"")
    assert "file:/gone" in output and output.count("about to install") == 1
    debian.run("dpkg-checkbuilddeps libtx/packaging/debian/control")
    assert debian.run(APT_SETTINGS) == settings
    assert debian.run("find /tmp/ /var/lib/apt -name '*backports*'", "root") == ""
    assert not debian.list_packages() & {"haproxy", "pgpool2", "redis-server", "postgresql", "libcmocka-dev"}
    assert "Status: auto" in debian.run("update-alternatives --query my.cnf")
    assert debian.run("tests/tools/install-deps deb") == ""


def test_the_demo_and_the_tests_leave_mysql_alone(debian: Debian) -> None:
    subprocess.run(["tests/e2e/packaging/toolchain/pretend-mysql", debian.folder], cwd=ROOT, check=True)
    packages = debian.list_packages()
    assert "Remove libmysqlclient-dev" in debian.run("make deb", fails=True)
    assert debian.list_packages() == packages

    debian.run("make demo CFLAGS=-O0; make man")
    for account in "user", "root":
        debian.run("make test CFLAGS=-O0 T=mariadb/test_mariadb.c", account)
    assert debian.list_packages() > packages
    assert debian.run("readlink -f /etc/mysql/my.cnf") == "/etc/mysql/mysql.cnf\n"
    assert debian.run("cat /usr/sbin/mysqld /usr/bin/mysql | uniq") == "This file belongs to MySQL.\n"
    assert "build/" not in debian.run("readelf -d build/test/txagentd")
    assert debian.run("tests/tools/install-deps test") == ""


def test_a_link_that_the_user_made_is_not_replaced(debian: Debian) -> None:
    debian.run("mkdir /etc/mysql; touch /srv/own.cnf; ln -s /srv/own.cnf /etc/mysql/my.cnf", "root")
    remedy = debian.run("tests/tools/install-deps unit", fails=True).splitlines()[-1]
    debian.run(f"{remedy}; tests/tools/install-deps unit")
    assert debian.run("readlink -f /etc/mysql/my.cnf") == "/srv/own.cnf\n"
