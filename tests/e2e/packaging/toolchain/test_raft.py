"""The build on a system whose libraft is missing or wrong."""
import subprocess
from pathlib import Path

import pytest

from machine import ROOT, Machine


@pytest.fixture(scope="module")
def archive(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("raft")
    subprocess.run(["tests/e2e/packaging/toolchain/raft-source", folder], cwd=ROOT, check=True)
    return folder / "raft_0.22.1.orig.tar.gz"


def serve(machine: Machine, first: str, second: str) -> None:
    """Make curl read these files in place of the two addresses."""
    machine.replace_program("curl", f'''case ${{!#}} in */pool/*) file={first} ;; *) file={second} ;; esac
        exec /usr/bin/curl "${{@:1:$#-1}}" "file://$file"''')


def test_the_log_works_with_the_archives_library(machine: Machine, archive: Path) -> None:
    machine.offer_raft("0.15.0")
    serve(machine, "/missing", "/missing")
    machine.run(f"cp {archive} 'my raft.tgz'")
    programs = "build/test/txcoordd build/test/tests/unit/test_replog build/test/tests/unit/test_replog_group"
    machine.run(f"make V=test CFLAGS=-O0 RAFT_SOURCE='my raft.tgz' {programs}")
    assert "libraft" not in machine.run(f"ldd {programs}")
    machine.run("build/test/tests/unit/test_replog; build/test/tests/unit/test_replog_group")
    assert machine.run(f"tests/tools/build-quietly V=test {programs}") == ""
    machine.run("make install-raft-license PREFIX=$PWD/usr; grep LGPL usr/share/assent/LICENSE.libraft")


def test_the_download_skips_a_wrong_file(machine: Machine, archive: Path) -> None:
    machine.offer_raft("0.18.1")
    serve(machine, "$PWD/Makefile", str(archive))
    assert "wrong checksum" in machine.run("make check-raft")
    assert " T raft_step" in machine.run("nm build/raft/libraft.a")


@pytest.mark.parametrize("source, cause", [("", "cannot download"), ("Makefile", "wrong checksum"),
                                           ("missing", "cannot read")])
def test_a_bad_source_leaves_nothing(machine: Machine, source: str, cause: str) -> None:
    serve(machine, "/missing", "$PWD/Makefile")
    output = machine.run(f"make raft RAFT_SOURCE={source}", fails=True)
    assert cause in output and "RAFT_SOURCE=FILE" in output
    assert machine.run("ls build/raft") == ""


def test_missing_libraries_stop_the_build_before_the_download(machine: Machine) -> None:
    serve(machine, "/missing", "/missing")
    output = machine.run("PKG_CONFIG_LIBDIR=/missing make", fails=True)
    assert 'Run "make deps" first' in output and "downloading" not in output


def test_the_client_library_needs_no_libraft(machine: Machine) -> None:
    machine.offer_raft("0.15.0")
    assert "raft/build" in machine.run("make --dry-run programs")
    assert "raft/build" not in machine.run("make --dry-run install-core")


def test_a_library_that_copies_events_is_refused(machine: Machine, archive: Path) -> None:
    machine.run(f'''mkdir other; cd other; tar -xf {archive} --strip-components=1; rm src/uv*.c src/fixture.c
        sed -Ei 's/(r->configuration) = (metadata->configuration)/configurationCopy(\\&\\2, \\&\\1)/' \
            src/restore.c
        sed s/@enable_v0@/yes/ include/raft.h.in >include/raft.h
        cc -shared -fPIC -D_GNU_SOURCE -DV0_ENABLED -o libraft.so.0 src/*.c''')
    coordinator = f"{ROOT}/build/test/txcoordd --insecure=on --data_dir=data --listen=ipc://socket"
    assert '"make raft"' in machine.run(f"LD_LIBRARY_PATH=$PWD/other timeout 60 {coordinator}", fails=True)
    machine.offer_raft("0.22.1", f"{machine.folder}/other/libraft.so.0")
    assert '"make raft"' in machine.run("make check-raft", fails=True)
    machine.run(f"make raft RAFT_SOURCE={archive}; make check-raft")
    assert "libraft.so" not in machine.run("make --dry-run programs")
