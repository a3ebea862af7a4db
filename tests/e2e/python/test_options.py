"""The client's options reach libtx."""

import ctypes
import inspect
import json
import pathlib

import assent
import pytest
from assent._native.libtx import TxClientOptions, libtx
from banks import txadmin

# For each annotation: arguments, and the values that libtx must get.
SAMPLES = {
    "str | None": [("text", b"text")],
    "str | os.PathLike[str] | None": [("/a", b"/a"), (pathlib.Path("/b"), b"/b")],
    "int | None": [(2**32 - 1, 2**32 - 1)],
    "bool": [(True, 1), (False, 0)],
    "bool | None": [(True, 1), (False, -1)],
}


@pytest.mark.parametrize("name", inspect.signature(assent.Client).parameters)
def test_each_option_sets_only_its_own_field(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def create(out: object, options: TxClientOptions, size: int, *rest: object) -> int:
        assert size == ctypes.sizeof(options)
        calls.append({field: getattr(options, field) for field, _ in options._fields_})
        return 0

    calls: list[dict[str, object]] = []
    monkeypatch.setattr(libtx(), "tx_client_create", create)
    monkeypatch.delenv("ASSENT_IDENTITY")
    assent.Client().close()
    annotation = inspect.formatannotation(inspect.signature(assent.Client).parameters[name].annotation)
    for argument, value in SAMPLES[annotation]:
        assent.Client(**{name: argument}).close()
        assert calls[-1] == calls[0] | {name: value}


def test_the_coordinator_gets_the_sessions_options() -> None:
    options = {"session_timeout_ms": 123_000, "transaction_timeout_ms": 456_000}
    with assent.Client(application_name="options", **options):
        sessions = json.loads(txadmin("--json", "sessions"))["sessions"]
    assert [{name: s[name] for name in options} for s in sessions if s["application"] == "options"] == [options]


def test_libtx_reads_the_last_released_field(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ASSENT_PARALLEL_COMMIT", "perhaps")
    with pytest.raises(assent.UsageError, match="ASSENT_PARALLEL_COMMIT"):
        assent.Client()
    assent.Client(parallel_commit=False).close()
