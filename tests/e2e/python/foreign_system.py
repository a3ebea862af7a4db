"""A plugin of pytest that shows the package the standard library of Windows, which has less than that of macOS.

All other code still sees Linux.
"""

import builtins
import selectors
import sys
import types

PORTABLE = {
    "os": "PathLike devnull environ fsencode fspath getcwdb getenv getpid path",  # no call on a descriptor
    "time": "monotonic monotonic_ns sleep time",
    "socket": "SHUT_RDWR close dup socketpair",
    "select": "", "signal": "", "fcntl": "", "resource": "",
}


class NoLibrary:
    def __init__(self, name, **options):
        raise AssertionError(f"Windows cannot load {name}")


class SocketSelector(selectors.SelectSelector):
    def select(self, timeout=None):
        assert self.get_map(), "Windows cannot wait for no socket"
        return super().select(timeout)


REPLACED = {"sys": {"platform": "win32"}, "ctypes": {"CDLL": NoLibrary, "PyDLL": NoLibrary},
            "selectors": {"DefaultSelector": SocketSelector}}


def import_as_on_windows(name, globals=None, locals=None, fromlist=(), level=0, original=builtins.__import__):
    module = original(name, globals, locals, fromlist, level)
    if level or (globals or {}).get("__name__", "").partition(".")[0] != "assent":
        return module
    if name in PORTABLE:
        return types.SimpleNamespace(**{each: getattr(module, each) for each in PORTABLE[name].split()})
    return types.SimpleNamespace(**vars(module) | REPLACED[name]) if name in REPLACED else module


assert "assent" not in sys.modules
builtins.__import__ = import_as_on_windows
