"""Assent's TLS beside the driver's own. The stage has both only with ASSENT_TLS=require."""

import os
import subprocess
import sys

import assent
import pytest
from banks import BANK_A, BANK_B, BUILD, balances, move, run


def test_require_commits_only_over_tls(connect):
    if os.environ.get("ASSENT_TLS") != "require":
        with pytest.raises(assent.Error, match="does not offer TLS"):
            with assent.Client(tls="require", connect_timeout_ms=3000) as client, client.transaction() as t:
                move(t, connect(BANK_A), connect(BANK_B))
        return
    before = balances()
    a, b = (connect(bank + " sslmode=require") for bank in (BANK_A, BANK_B))
    with assent.Client(tls="require") as client, client.transaction() as t:
        move(t, a, b)
    assert [now - then for now, then in zip(balances(), before)] == [-10, 10]


def test_the_files_reach_libtx(tmp_path):
    with pytest.raises(assent.Error, match=f"tls_ca: {tmp_path}/ca"):
        with assent.Client(tls="require", tls_ca=tmp_path / "ca", tls_cert="cert", tls_key="key"):
            pass


def test_a_relative_path_survives_a_change_of_directory(tmp_path, monkeypatch):
    run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=authority", "-keyout", "key",
        "-out", "ca", cwd=tmp_path)
    monkeypatch.chdir(tmp_path)
    client = assent.Client(tls="prefer", tls_ca="ca")
    monkeypatch.chdir("/")
    with client, client.lock("moved", wait_ms=0) as lock:
        assert lock.token > 0


def test_gnutls_is_loaded_only_for_tls_and_named_if_it_is_missing(tmp_path):
    """Uses libtx-core, as the wheel does, because the full library gets GnuTLS through libpq."""
    def open_client(mode):
        program = (f"import assent\ntry:\n    assent.Client(tls='{mode}')\n"
                   "except assent.Error as e:\n    print(e)\n"
                   "print('libgnutls' in open('/proc/self/maps').read())")
        environment = {**os.environ, "LD_LIBRARY_PATH": str(tmp_path)}
        return subprocess.check_output([sys.executable, "-c", program], text=True, env=environment)

    (tmp_path / "libtx.so.0").symlink_to(BUILD.resolve() / "libtx-core.so.0")
    assert open_client("off") == "False\n"
    assert open_client("require") == "True\n"
    (tmp_path / "libgnutls.so.30").touch()
    assert "Install the package libgnutls30" in open_client("require")
