"""The public headers for ctypes."""

import ctypes
import functools
import os
import sys
from ctypes import POINTER, c_char_p, c_int, c_longlong, c_size_t, c_uint, c_uint64, c_void_p
from typing import Any

from .. import errors

IS_LINUX = sys.platform == "linux"
SONAME = "libtx.so.0"
BUNDLED = os.path.abspath(os.path.join(__file__, "../../libtx-core.so.0"))  # only in a wheel
TX_INTERFACE = 2
TX_EIO, TX_EPROTO = -3, -5
TXN_COMPLETED, TXN_DECISION_LOGGED = 0, 1
TXN_TEXT, TXN_NUMBER, TXN_FLOAT, TXN_ZONED_TIME, TXN_BYTES = range(5)
TX_RESULT_COMMITTED = 0
TXN_CONTEXT_SIZE = 256
TXN_ANNOUNCED = 16
TX_POSTGRESQL, TX_MARIADB, TX_MYSQL = 1, 2, 3
TX_SCRIPT_VALUE, TX_WARNINGS, TX_RAISES_ERRORS, TX_COPY_VALUE = 1, 2, 4, 16
TX_ANNOUNCES, TX_ONE_SESSION, TX_LATE_COPY, TX_REOPENS = 32, 64, 128, 256
TX_SAW_COMMIT, TX_SAW_IDLE, TX_SAW_STRAY = 1, 2, 4
TXN_ADOPT, TXN_BEGUN, TXN_IDLE, TXN_READ_ONLY = 1, 2, 4, 8
TXN_OPTIONAL = 32
TX_QUERY, TX_SCRIPT, TX_CLOSE, TX_WAIT, TX_DONE = range(1, 6)
TX_REPLY_LOST, TX_REPLY_ERROR, TX_REPLY_OK = range(3)


class TxError(ctypes.Structure):
    _fields_ = [("code", c_int), ("msg", ctypes.c_char * 256)]

    def to_exception(self, transaction_id: str | None = None) -> errors.Error:
        return errors.from_code(self.code, self.msg.decode(errors="replace"), transaction_id)


class TxCause(ctypes.Structure):
    _fields_ = [("resource", ctypes.c_char * 64), ("sqlstate", ctypes.c_char * 6), ("number", c_uint),
                ("is_temporary", c_int)]


class TxTrace(ctypes.Structure):
    _fields_ = [("id", c_char_p), ("resources", c_char_p), ("outcome", c_char_p), ("prepare_us", c_uint64),
                ("decide_us", c_uint64), ("finish_us", c_uint64)]


class TxRequest(ctypes.Structure):
    _fields_ = [("action", c_int), ("wait_ms", c_int), ("id", c_uint64), ("sql", c_char_p), ("conn", c_void_p),
                ("user", c_void_p), ("result", TxError)]


class TxReply(ctypes.Structure):
    _fields_ = [("kind", c_int), ("warned", c_int), ("text", c_char_p), ("sqlstate", c_char_p),
                ("number", c_uint)]


class TxClientOptions(ctypes.Structure):
    _fields_ = [
        # make generate: ctypes_fields, from libtx/client/options.toml
        ("coordinators", c_char_p),
        ("application_name", c_char_p),
        ("connect_timeout_ms", c_uint),
        ("session_timeout_ms", c_uint),
        ("transaction_timeout_ms", c_uint),
        ("commit_timeout_ms", c_uint),
        ("identity", c_char_p),
        ("keys", c_char_p),
        ("insecure", c_int),
        ("parallel_commit", c_int),
        ("reconnect", c_char_p),
        ("outage", c_char_p),
        ("read_only_selects", c_int),
        ("reserved_13", c_int),
        ("tls", c_char_p),
        ("tls_ca", c_char_p),
        ("tls_cert", c_char_p),
        ("tls_key", c_char_p),
        # end
    ]


class TxnValue(ctypes.Structure):
    _fields_ = [("type", c_int), ("data", c_char_p), ("length", c_size_t)]


class TxnStatement(ctypes.Structure):
    """struct txn_typed_statement"""

    _fields_ = [
        ("resource", c_char_p), ("text", c_char_p), ("n_values", c_int), ("values", POINTER(TxnValue)),
        ("rows", POINTER(c_void_p)),
    ]


_ERROR, _OUT = POINTER(TxError), POINTER(c_void_p)

# The result's type, then those of the arguments.
PROTOTYPES: dict[str, tuple[Any, ...]] = {
    "tx_client_create": (c_int, _OUT, POINTER(TxClientOptions), c_size_t, c_int, c_int, _ERROR),
    "tx_client_close": (None, c_void_p),
    "tx_client_outcome": (c_int, c_void_p, c_char_p, POINTER(c_int), _ERROR),
    "tx_client_stats": (c_int, c_void_p, c_void_p, c_size_t),
    "tx_conn_new": (c_int, _OUT, c_int, c_uint, c_uint64, c_void_p, _ERROR),
    "tx_conn_free": (None, c_void_p),
    "tx_conn_note_result": (None, c_void_p, c_char_p, c_int),
    "tx_conn_note_write": (None, c_void_p),
    "tx_conn_announce": (c_char_p, c_void_p, c_char_p),
    "tx_conn_note_warning": (None, c_void_p),
    "tx_conn_take_events": (c_uint, c_void_p),
    "tx_conn_watch_libpq": (c_int, c_void_p, c_void_p, c_char_p, c_int, _ERROR),
    "tx_explain_timeout": (c_char_p, c_void_p, c_uint),
    "tx_is_temporary": (c_int, c_char_p, c_uint),
    "tx_result_of": (c_int, c_int),
    "tx_set_owner": (None, c_uint64),
    "tx_lock_acquire": (c_int, c_void_p, c_char_p, c_int, c_int, _OUT, _ERROR),
    "tx_lock_interrupt": (None, c_void_p, c_uint64),
    "tx_lock_token": (c_uint64, c_void_p),
    "tx_lock_watch": (c_int, c_void_p, c_int, _ERROR),
    "tx_lock_release": (c_int, c_void_p, _ERROR),
    "tx_snapshot_new": (c_int, c_void_p, _OUT, _ERROR),
    "tx_snapshot_add": (c_int, c_void_p, c_char_p, c_void_p, _ERROR),
    "tx_snapshot_start_open": (c_int, c_void_p, _ERROR),
    "tx_snapshot_start_close": (c_int, c_void_p, _ERROR),
    "tx_snapshot_step": (c_int, c_void_p, POINTER(TxRequest)),
    "tx_snapshot_reply": (c_int, c_void_p, c_uint64, POINTER(TxReply), _ERROR),
    "tx_snapshot_fd": (c_int, c_void_p),
    "tx_snapshot_free": (None, c_void_p),
    "txn_start": (c_int, c_void_p, _OUT, _ERROR),
    "txn_enlist": (c_int, c_void_p, c_char_p, c_void_p, c_uint, _ERROR),
    "txn_start_exec": (c_int, c_void_p, POINTER(TxnStatement), c_size_t, c_int, _ERROR),
    "txn_start_lock": (c_int, c_void_p, c_char_p, c_int, c_int, _ERROR),
    "txn_start_require_lock": (c_int, c_void_p, c_void_p, _ERROR),
    "txn_start_commit": (c_int, c_void_p, c_int, _ERROR),
    "txn_start_rollback": (c_int, c_void_p, _ERROR),
    "txn_step": (c_int, c_void_p, POINTER(TxRequest)),
    "txn_drive": (c_int, c_void_p, POINTER(TxRequest)),
    "txn_reply": (c_int, c_void_p, c_uint64, POINTER(TxReply), _ERROR),
    "txn_fd": (c_int, c_void_p),
    "txn_interrupt": (None, c_void_p),
    "txn_exec_all_typed": (c_int, c_void_p, POINTER(TxnStatement), c_size_t, c_int, _ERROR),
    "txn_exec_at_commit": (c_int, c_void_p, POINTER(TxnStatement), c_size_t, _ERROR),
    "txn_lock": (c_int, c_void_p, c_char_p, c_int, c_int, _ERROR),
    "txn_require_lock": (c_int, c_void_p, c_void_p, _ERROR),
    "txn_id": (c_char_p, c_void_p),
    "txn_set_name": (c_int, c_void_p, c_char_p),
    "txn_export": (c_int, c_void_p, c_char_p, c_char_p, _ERROR),
    "txn_call": (c_int, c_void_p, c_char_p, _OUT, _ERROR),
    "tx_call_context": (c_char_p, c_void_p),
    "txn_accept": (c_int, c_void_p, c_char_p, _ERROR),
    "tx_call_fail": (None, c_void_p, c_char_p, c_int),
    "tx_call_note_lost": (None, c_void_p, c_char_p),
    "tx_call_cause": (None, c_void_p, POINTER(TxCause), c_size_t),
    "txn_start_join": (c_int, c_void_p, c_char_p, c_char_p, _OUT, _ERROR),
    "txn_start_vote": (c_int, c_void_p, _ERROR),
    "tx_conn_keep": (None, c_void_p, c_uint),
    "tx_conn_is_kept": (c_int, c_void_p),
    "txn_abstain": (None, c_void_p),
    "txn_refuse": (None, c_void_p, c_char_p, POINTER(TxCause), c_size_t),
    "txn_forbid_retry": (None, c_void_p),
    "txn_is_retry_forbidden": (c_int, c_void_p),
    "txn_vote_text": (c_char_p, c_void_p),
    "txn_commit_last": (c_int, c_void_p, c_char_p, _ERROR),
    "txn_check": (c_int, c_void_p, _ERROR),
    "txn_message": (c_char_p, c_void_p, POINTER(TxError)),
    "txn_cause": (None, c_void_p, POINTER(TxCause), c_size_t),
    "txn_trace": (c_int, c_void_p, POINTER(TxTrace), c_size_t),
    "txn_free": (None, c_void_p),
    "txn_rows_count": (c_int, c_void_p),
    "txn_rows_columns": (c_int, c_void_p),
    "txn_rows_name": (c_char_p, c_void_p, c_int),
    "txn_rows_value": (c_void_p, c_void_p, c_int, c_int),
    "txn_rows_length": (c_size_t, c_void_p, c_int, c_int),
    "txn_rows_affected": (c_longlong, c_void_p),
    "txn_rows_wrote": (c_int, c_void_p),
    "txn_watch_writes": (None, c_void_p, c_int),
    "txn_rows_free": (None, c_void_p),
}
# These never wait, so they keep the interpreter's lock. Getting it back from other threads costs far more.
BRIEF = ("tx_conn_note_write", "tx_conn_take_events", "tx_result_of", "tx_set_owner", "txn_start", "txn_enlist",
         "txn_start_commit", "txn_reply", "txn_fd", "txn_id", "txn_set_name", "txn_rows_count",
         "txn_rows_columns", "txn_rows_name", "txn_rows_value", "txn_rows_length", "txn_rows_affected",
         "txn_rows_free", "tx_conn_announce", "tx_call_context", "txn_vote_text", "txn_trace",
         "txn_rows_wrote", "txn_watch_writes", "txn_is_retry_forbidden")
# Second names that keep the lock, for the cases in which a function cannot wait.
BRIEF_CASES = {"txn_step": "txn_step_after_start", "txn_free": "txn_free_after_end"}


@functools.cache
def libtx() -> ctypes.CDLL:
    """Load libtx at its first use: the wheel's own copy, or else the system's."""
    if not IS_LINUX:
        raise errors.LibraryError(f"the real client needs libtx, which runs only on Linux, not {sys.platform}. "
                                  "Run the program in a Linux container or in WSL. In unit tests, use "
                                  "assent.testing.Client or assent.testing.AsyncClient")
    try:
        library = ctypes.CDLL(path := BUNDLED if os.path.exists(BUNDLED) else SONAME)
        locked = ctypes.PyDLL(path)
        for name, (result, *arguments) in PROTOTYPES.items():
            setattr(library, name, function := getattr(locked if name in BRIEF else library, name))
            function.restype, function.argtypes = result, arguments
            if name in BRIEF_CASES:
                setattr(library, BRIEF_CASES[name], ctypes.PYFUNCTYPE(result, *arguments)((name, locked)))
    except OSError as cause:
        raise errors.LibraryError(f"cannot load libtx: {cause}. Install the package libtx0, or add the "
                                  f"directory of {SONAME} to LD_LIBRARY_PATH") from None
    except AttributeError as cause:
        raise errors.LibraryError(f"libtx is older than this package: {cause}. Upgrade libtx") from None
    return library


def call(function: Any, *arguments: object) -> None:
    """Call a function whose last argument is a `struct tx_error`, and raise its error."""
    error = TxError()
    if function(*arguments, error):
        raise error.to_exception()


def encode(what: str, text: str) -> bytes:
    """Return a C string. Refuses a zero byte, at which C would silently cut the text."""
    if not isinstance(text, str):
        raise TypeError(f"{what} must be a str, not {type(text).__name__}")
    if "\0" in text:
        raise errors.UsageError(f"{what} contains a zero byte, which libtx cannot pass on")
    return text.encode(errors="surrogateescape")


def encode_foreign(what: str, text: str) -> bytes:
    """Return a C string for a label, or for a text from the network. Bad characters become "?"."""
    if not isinstance(text, str):
        raise TypeError(f"{what} must be a str, not {type(text).__name__}")
    return text.replace("\0", "?").encode(errors="replace")
