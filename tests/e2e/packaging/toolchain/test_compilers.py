"""Warnings, hardening, and the build's output."""
import pytest

from machine import Machine


def test_clang_19_has_no_warnings(machine: Machine) -> None:
    # The bindings' C files need their languages' headers.
    machine.run('''sources=$(find * -name '*.c' | grep -vE '(^|/)(go|java|node)/')
        make --keep-going --silent V=test CC=clang-19 CFLAGS='-fsyntax-only -Ilibtx' WERROR=-Werror \
            $(sed 's|^|build/test/|; s|c$|o|' <<<"$sources")''')


def test_a_warning_is_shown_and_stops_only_our_ci(machine: Machine) -> None:
    (machine.folder / "new.c").write_text("static int spare;\n")
    build = "tests/tools/build-quietly build/release/new.o"
    assert "spare" in machine.run(f"WERROR=-Werror {build}", fails=True)
    output = machine.run(f"CI=true {build}")
    assert output.startswith("Building...\n") and "spare" in output and "  CC" not in output


def test_a_terminal_gets_one_line(machine: Machine) -> None:
    machine.run("TERM=xterm script -qec 'tests/tools/build-quietly check-raft' /dev/null </dev/null >screen")
    screen = (machine.folder / "screen").read_bytes()
    assert screen.count(b"\n") == 1 and b"Building: 2 files" in screen


@pytest.mark.parametrize("variant", ["release", "wheel"])
@pytest.mark.parametrize("flags, condition", [
    ("", "_FORTIFY_SOURCE == 2 && __SSP_STRONG__"),
    ("CC='cc -D_FORTIFY_SOURCE=3 -fstack-protector-all'", "_FORTIFY_SOURCE == 3 && __SSP_ALL__"),
    ("CFLAGS='-Wp,-D_FORTIFY_SOURCE=3 -fstack-protector-all'", "_FORTIFY_SOURCE == 3 && __SSP_ALL__"),
    ("CPPFLAGS=-D_FORTIFY_SOURCE=3", "_FORTIFY_SOURCE == 3 && __SSP_STRONG__"),
    ("CFLAGS='-U_FORTIFY_SOURCE -fno-stack-protector'", "!_FORTIFY_SOURCE && !__SSP_STRONG__"),
    ("CFLAGS=-O0", "!_FORTIFY_SOURCE && __SSP_STRONG__")])
def test_hardening_yields_to_other_flags(machine: Machine, variant: str, flags: str, condition: str) -> None:
    (machine.folder / "new.c").write_text(f"#if !({condition})\n#error wrong hardening\n#endif\n")
    machine.run(f"{flags} make V={variant} WERROR=-Werror build/{variant}/new.o")


def test_a_release_has_read_only_relocations(machine: Machine) -> None:
    headers = machine.run("make check-raft; readelf -dl build/release/raft-probe")
    assert "BIND_NOW" in headers and "GNU_RELRO" in headers
