"""Installation with pip and make. Only two of the builds compile the library."""

import os
import re
import shlex
import shutil
import sys
import sysconfig
import zipfile

import assent
import pytest
from banks import BANKS, BUILD, ROOT, python, run

PACKAGE = ROOT / "libtx/python/assent"
SOURCES = {str(path.relative_to(PACKAGE)) for path in PACKAGE.rglob("*.py")} | {"py.typed"}
BUNDLED = {"libtx-core.so.0", "LICENSE.libsodium", "LICENSE.openssl"}
PURE_WHEEL = f"assent-{assent.__version__}-py3-none-any.whl"
PIP = "-m", "pip", "--isolated", "--no-cache-dir", "--disable-pip-version-check"
OFFLINE = "--no-index", "--no-build-isolation"
NO_COMPILER = {"CC": "absent-cc"}
REMEDY = "sudo apt install gcc libc6-dev make libsodium-dev libssl-dev libzstd-dev uthash-dev zlib1g-dev"
# The headers that only the daemons and the full libtx may need.
OTHER_HEADERS = "raft.h libpq-fe.h mysql.h nanomsg/nn.h uv.h cjson/cJSON.h xxhash.h microhttpd.h".split()
TRANSFER = """
import runpy
runpy.run_path("transfer.py", run_name="__main__")
print(*{line.split()[-1] for line in open("/proc/self/maps") if "/libtx" in line})
"""


def hide_headers(directory, *names):
    """Return the environment of a compiler that cannot include these headers."""
    for name in names:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(f"#error {name} is not installed\n")
    return {"CPATH": str(directory), "PKG_CONFIG_LIBDIR": str(directory)}


def git(repository, *arguments):
    return run("git", "-c", "user.name=Test", "-c", "user.email=test@example.org", *arguments, cwd=repository,
               GIT_CONFIG_GLOBAL="/dev/null")


def commit_all(repository):
    for command in ["init"], ["add", "."], ["commit", "-m", "Test"]:
        git(repository, *command)
    return f"git+{repository.as_uri()}"


def files_below(directory):
    return {str(path.relative_to(directory)) for path in directory.rglob("*")
            if path.is_file() and path.suffix != ".pyc"}


def package_files(wheel):
    with zipfile.ZipFile(wheel) as archive:
        return {name.removeprefix("assent/") for name in archive.namelist() if ".dist-info/" not in name}


class Venv:
    """An application's environment. It sees the tests' drivers, but neither this checkout nor its libraries."""

    def __init__(self, directory):
        self.directory = directory
        python("-m", "venv", "--without-pip", directory / "venv")
        self.package = next(directory.glob("venv/lib/*/site-packages")) / "assent"
        self.package.with_name("drivers.pth").write_text(sysconfig.get_path("purelib"))

    def python(self, *arguments, **environment):
        return run(self.directory / "venv/bin/python", *arguments, cwd=self.directory,
                   **{"PYTHONPATH": "", "LD_LIBRARY_PATH": ""} | environment)

    def install(self, source, **environment):
        return self.python(*PIP, "install", "--verbose", "--ignore-installed", *OFFLINE, source, **environment)

    def transfer(self, **environment):
        """Return the copies of libtx that the process has loaded."""
        shutil.copy(ROOT / "examples/transfer.py", self.directory)
        *output, libraries = self.python("-c", TRANSFER, *BANKS, **environment).splitlines()
        assert output == ["committed: moved 10", "bank_a: 990", "bank_b: 1010"]
        return libraries


@pytest.fixture
def venv(tmp_path):
    return Venv(tmp_path)


@pytest.fixture(scope="module")
def small_machine(tmp_path_factory):
    """The environment of a machine that has only what the wheel needs. -O0 saves time."""
    return hide_headers(tmp_path_factory.mktemp("include"), *OTHER_HEADERS) | {"CFLAGS": "-O0"}


@pytest.fixture(scope="module")
def checkout(tmp_path_factory):
    """A repository with the current files, including uncommitted changes."""
    path = tmp_path_factory.mktemp("checkout") / "assent source"
    names = run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--exclude=*venv",
                "--exclude=__pycache__", "--exclude=*.egg-info", cwd=ROOT)
    for name in names.split("\0")[:-1]:
        if os.path.lexists(ROOT / name):
            (path / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, path / name, follow_symlinks=False)
    commit_all(path)
    return path


@pytest.fixture(scope="module")
def wheel(checkout, small_machine, tmp_path_factory):
    """Built in isolation, as pip does by default."""
    directory, index = tmp_path_factory.mktemp("wheel"), tmp_path_factory.mktemp("index")
    python("-m", "pip", "download", "--requirement", ROOT / "libtx/packaging/wheel-requirements.txt", cwd=index)
    python(*PIP, "wheel", "--no-index", f"--find-links={index}", checkout, cwd=directory,
           PYTHONPATH="", **small_machine)
    [path] = directory.iterdir()
    return path


@pytest.fixture
def library(wheel, tmp_path):
    with zipfile.ZipFile(wheel) as archive:
        return archive.extract("assent/libtx-core.so.0", tmp_path)


def test_the_wheel_has_the_sources_the_library_and_its_notices(wheel):
    assert package_files(wheel) == SOURCES | BUNDLED


def test_a_build_writes_only_below_build(wheel, checkout):
    assert git(checkout, "status", "--porcelain", "--ignored") == "!! build/\n"


def test_the_library_needs_only_glibc(library):
    needed = re.findall(r"NEEDED +(\S+)", run("objdump", "--private-headers", library))
    assert [name for name in needed if not name.startswith("ld-linux")] == ["libc.so.6"]


def test_the_library_is_stripped_and_exports_only_its_own_functions(library):
    assert ".symtab" not in run("readelf", "--sections", library)
    names = run("nm", "--dynamic", "--defined-only", "--just-symbols", library).split()
    assert [name for name in names if not name.startswith("tx")] == ["libtx-core.so.0"]  # the symbols' version


def test_the_tag_names_the_glibc_that_the_library_needs(wheel, library):
    minor = max(map(int, re.findall(r"GLIBC_2\.(\d+)", run("objdump", "--dynamic-syms", library))))
    assert wheel.name == f"assent-{assent.__version__}-py3-none-manylinux_2_{minor}_{os.uname().machine}.whl"


def test_a_transfer_from_the_wheel(wheel, venv):
    venv.install(wheel, **NO_COMPILER)
    assert venv.transfer() == str(venv.package / "libtx-core.so.0")


def test_the_wheel_ignores_the_machines_settings_for_openssl(wheel, venv, tmp_path):
    (tmp_path / "openssl.cnf").write_text("config_diagnostics = 1\nopenssl_conf = absent\n")
    venv.install(wheel, **NO_COMPILER)
    program = "import assent\nwith assent.Client() as client, client.lock('wheel', wait_ms=0): print('locked')"
    assert venv.python("-c", program, OPENSSL_CONF=str(tmp_path / "openssl.cnf")) == "locked\n"


def test_a_transfer_from_a_git_url_with_only_the_source_archive(checkout, small_machine, venv, tmp_path):
    """One build shows that pip takes a URL and that the archive is complete."""
    python("-c", f"from setuptools import build_meta; build_meta.build_sdist({str(tmp_path)!r})", cwd=checkout)
    assert git(checkout, "status", "--porcelain", "--ignored") == "!! build/\n"
    repository = tmp_path / f"assent-{assent.__version__}"
    shutil.unpack_archive(f"{repository}.tar.gz", tmp_path)
    venv.install(commit_all(repository), **small_machine)
    shutil.rmtree(repository)
    assert files_below(venv.package) == SOURCES | BUNDLED
    assert venv.transfer() == str(venv.package / "libtx-core.so.0")


def test_without_a_compiler_the_package_uses_the_system_library(checkout, venv):
    output = venv.install(f"git+{checkout.as_uri()}", LD_LIBRARY_PATH=str(BUILD), **NO_COMPILER)
    assert "absent-cc is not installed" in output and REMEDY in output and PURE_WHEEL in output
    assert files_below(venv.package) == SOURCES
    assert venv.transfer(LD_LIBRARY_PATH=str(BUILD)) == str(BUILD / "libtx.so.0")


def test_the_warning_reaches_the_terminal_without_verbose(checkout, tmp_path):
    command = shlex.join([sys.executable, *PIP, "wheel", *OFFLINE, str(checkout)])
    output = run("script", "--quiet", "--return", "--command", command, "/dev/null", cwd=tmp_path,
                 **NO_COMPILER)
    assert "uses the system's libtx.so.0" in output


def test_a_pure_wheel_gets_nothing_from_an_earlier_build(wheel, checkout, tmp_path):
    python(*PIP, "wheel", *OFFLINE, checkout, cwd=tmp_path, ASSENT_LIBRARY="system")
    assert package_files(tmp_path / PURE_WHEEL) == SOURCES


def fail_to_build(checkout, directory, **environment):
    return python(*PIP, "wheel", *OFFLINE, checkout, cwd=directory, status=1, **environment)


@pytest.mark.parametrize("header", ["sodium.h", "openssl/ssl.h"])
def test_without_a_header_and_libtx_the_build_names_the_packages(checkout, tmp_path, header):
    (tmp_path / "libtx.so.0").touch()  # The loader stops at this file, even if the machine has libtx.
    output = fail_to_build(checkout, tmp_path, LD_LIBRARY_PATH=str(tmp_path),
                           **hide_headers(tmp_path, header))
    assert f"{header} is not installed" in output and REMEDY in output and "libtx0" in output


def test_a_required_library_is_never_left_out(checkout, tmp_path):
    output = fail_to_build(checkout, tmp_path, ASSENT_LIBRARY="bundled", **hide_headers(tmp_path, "utlist.h"))
    assert "utlist.h is not installed" in output and REMEDY in output


@pytest.mark.parametrize("system", ["Darwin", "Windows"])
def test_other_systems_need_neither_a_compiler_nor_libtx(checkout, tmp_path, system):
    (tmp_path / "libtx.so.0").touch()
    (tmp_path / "sitecustomize.py").write_text(f"""if True:  # pip itself must still see Linux.
        import platform, sys
        platform.system = lambda: {system!r} if sys._getframe(1).f_code.co_name == "should_bundle" else "Linux"
        """)
    machine = dict(NO_COMPILER, PYTHONPATH=str(tmp_path), LD_LIBRARY_PATH=str(tmp_path))
    python(*PIP, "wheel", *OFFLINE, checkout, cwd=tmp_path, **machine)
    assert package_files(tmp_path / PURE_WHEEL) == SOURCES
    assert f"Linux, not {system}" in fail_to_build(checkout, tmp_path, ASSENT_LIBRARY="bundled", **machine)


def test_the_tag_of_a_library_for_musl(tmp_path):
    """Debian has no Python for musl, so this stops short of a wheel."""
    (tmp_path / "build/wheel").mkdir(parents=True)
    (tmp_path / "small.c").write_text('#include <stdio.h>\nint greet(void) { return puts("hello"); }\n')
    run("musl-gcc", "-shared", "-fPIC", "-o", "build/wheel/libtx-core.so.0", "small.c", cwd=tmp_path)
    assert python("-Wignore", "-c", f"""if True:
        import runpy, setuptools
        setuptools.setup = dict
        print(runpy.run_path({str(ROOT / "setup.py")!r})["library_platform"]("linux_x86_64"))
        """, cwd=tmp_path) == "musllinux_1_2_x86_64\n"


def test_a_wrong_choice_of_library_is_refused(checkout, tmp_path):
    assert 'Set it to "bundled" or "system"' in fail_to_build(checkout, tmp_path, ASSENT_LIBRARY="yes")


def test_make_install_replaces_the_whole_package(tmp_path):
    (tmp_path / "assent").mkdir()
    (tmp_path / "assent/removed_module.py").touch()
    run("make", "install-python", f"PYTHON_DIR={tmp_path}", MAKEFLAGS="")
    assert files_below(tmp_path / "assent") == SOURCES
