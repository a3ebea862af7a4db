"""Warnings, and the build's output."""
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
