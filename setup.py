"""Puts the client library into the Python wheel. pyproject.toml describes the rest of the package.

ASSENT_LIBRARY=bundled insists on that, and ASSENT_LIBRARY=system leaves the library out. By default it is left
out only if this machine cannot compile it and has libtx.so.0, or does not run Linux.
"""

import contextlib
import ctypes
import os
import platform
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import setuptools
from setuptools.command.bdist_wheel import bdist_wheel

BUILD = Path("build/wheel")
LIBRARY = BUILD / "libtx-core.so.0"
NOTICES = list(Path("libtx/packaging").glob("LICENSE.*"))
REMEDY = ("On Debian or Ubuntu, run: sudo apt install gcc libc6-dev make libsodium-dev libssl-dev libzstd-dev "
          "uthash-dev zlib1g-dev\n"
          "On Alpine, run: apk add build-base bsd-compat-headers libsodium-dev libsodium-static openssl-dev "
          "openssl-libs-static uthash-dev")
# A make that runs pip must not pass its own variables on. A newer compiler's warnings must not stop a user.
MAKE = ["env", "MAKEFLAGS=", "make", "V=wheel", "WERROR="]
GLIBC_FILES = re.compile(r"lib(c|m|dl|rt|pthread)\.so\.\d|ld-linux[\w-]*\.so\.\d")
MUSL_FILE = re.compile(r"libc\.so|libc\.musl-\w+\.so\.1")  # the second is Alpine's name
OLDEST_GLIBC_MINOR = 17  # pip knows no older manylinux tag for most processors


def find_obstacle() -> str | None:
    """Return why this machine cannot compile the library, or None if it can."""
    compiler = shlex.split(os.environ.get("CC") or "cc")
    for program in compiler[0], "make", "readelf":
        if not shutil.which(program):
            return f"{program} is not installed"
    probe = subprocess.run([*MAKE, "check-bundled"], text=True, capture_output=True)
    return f"the compiler says:\n{probe.stderr.strip()}" if probe.returncode else None


def has_system_library() -> bool:
    try:
        ctypes.CDLL("libtx.so.0")
    except OSError:
        return False
    return True


def warn(message: str) -> None:
    """pip hides the output of a build that succeeds, so the message also goes to the terminal."""
    print(message, file=sys.stderr)
    with contextlib.suppress(OSError), open(os.open("/dev/tty", os.O_WRONLY), "w") as terminal:
        print(f"\n{message}", file=terminal)


def should_bundle() -> bool:
    choice = os.environ.get("ASSENT_LIBRARY", "")
    if choice not in ("", "bundled", "system"):
        sys.exit(f'error: ASSENT_LIBRARY is "{choice}". Set it to "bundled" or "system", or leave it unset.')
    if choice == "system":
        return False
    if platform.system() != "Linux":
        if choice == "bundled":
            sys.exit(f"error: Assent's client library runs only on Linux, not {platform.system()}. Unset "
                     "ASSENT_LIBRARY to install the package for unit tests, with assent.testing.")
        return False
    obstacle = find_obstacle()
    if obstacle is None:
        return True
    problem = f"cannot compile Assent's client library: {obstacle}\n{REMEDY}"
    if choice == "bundled":
        sys.exit(f"error: {problem}")
    if not has_system_library():
        sys.exit(f"error: {problem}\nOr install Assent's package libtx0, or a wheel from another machine.")
    warn(f"warning: {problem}\nThis build of assent uses the system's libtx.so.0 instead, and works only on "
         "machines that have it.")
    return False


def build_library() -> None:
    command = [*MAKE, f"-j{len(os.sched_getaffinity(0))}", str(BUILD / "libtx-core.so")]
    if subprocess.run(command).returncode:
        sys.exit(f"error: {shlex.join(command)} failed; its messages are above.")
    try:
        ctypes.CDLL(str(LIBRARY.resolve()))
    except OSError as error:  # The wheel's tag names this Python's processor, so it would be wrong.
        sys.exit(f"error: this Python cannot load {error}. Check CC and CFLAGS, and remove {BUILD}.")


def musl_platform(native: str) -> str:
    """musl's symbols have no versions, so the tag names the one that its loader prints (PEP 656)."""
    if os.path.exists(loader := f"/lib/ld-musl-{platform.machine()}.so.1"):
        banner = subprocess.run([loader], text=True, capture_output=True).stderr
        if version := re.search(r"Version (\d+)\.(\d+)", banner):
            return native.replace("linux", f"musllinux_{version[1]}_{version[2]}", 1)
    return native


def library_platform(native: str) -> str:
    """Turn a tag such as linux_x86_64 into a manylinux (PEP 600) or musllinux tag, if only libc is needed."""
    elf = subprocess.check_output(["readelf", "--wide", "--dynamic", "--version-info", LIBRARY], text=True,
                                  env=os.environ | {"LC_ALL": "C"})
    files = re.findall(r"\(NEEDED\).*\[(.*)\]", elf)
    if files and all(map(MUSL_FILE.fullmatch, files)):
        return musl_platform(native)
    versions = re.findall(r"Name: (\S+) +Flags: .* Version:", elf)
    minors = [int(match[1]) for name in versions if (match := re.fullmatch(r"GLIBC_2\.(\d+)[.\d]*", name))]
    if not versions or len(minors) < len(versions) or not all(map(GLIBC_FILES.fullmatch, files)):
        return native
    return native.replace("linux", f"manylinux_2_{max(OLDEST_GLIBC_MINOR, *minors)}", 1)


class Distribution(setuptools.Distribution):
    has_library = False

    def has_ext_modules(self) -> bool:
        return self.has_library


class BuildWheel(bdist_wheel):
    def run(self) -> None:
        if should_bundle():
            build_library()
            self.distribution.has_library, self.root_is_pure = True, False
            package = Path(self.get_finalized_command("build").build_lib, "assent")
            package.mkdir(parents=True)
            for file in LIBRARY, *NOTICES:
                shutil.copy(file, package)
        super().run()

    def get_tag(self) -> tuple[str, str, str]:
        """ctypes loads the library, so it fits every version of Python."""
        return "py3", "none", library_platform(super().get_tag()[2]) if self.distribution.has_library else "any"


# setuptools packs whatever an earlier build left in its directory, so each build gets a new one.
BUILD.mkdir(parents=True, exist_ok=True)
with tempfile.TemporaryDirectory(dir=BUILD) as staging:
    setuptools.setup(distclass=Distribution, cmdclass={"bdist_wheel": BuildWheel},
                     options={"build": {"build_base": staging}, "egg_info": {"egg_base": str(BUILD)}})
