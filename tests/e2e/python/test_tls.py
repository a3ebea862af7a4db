"""Assent's TLS. With STAGE_WITH_AUTHORITY=1, it uses certificates, and the driver has its own TLS too."""

import os

import assent
import pytest
from banks import BANK_A, BANK_B, balances, move, python, run


def test_a_transfer_beside_the_drivers_tls(connect):
    before = balances()
    a, b = (connect(f"{bank} sslmode={os.environ['STAGE_SSLMODE']}") for bank in (BANK_A, BANK_B))
    with assent.Client() as client, client.transaction() as t:
        move(t, a, b)
    assert [now - then for now, then in zip(balances(), before)] == [-10, 10]


def test_off_is_refused_unless_the_client_is_insecure():
    with pytest.raises(assent.Error, match="always uses TLS. Remove the setting"):
        assent.Client(tls="off")
    assent.Client(tls="off", insecure=True).close()


def test_the_files_reach_libtx(tmp_path):
    with pytest.raises(assent.Error, match=f"tls_ca: {tmp_path}/ca"):
        with assent.Client(tls_ca=tmp_path / "ca", tls_cert="cert", tls_key="key"):
            pass


@pytest.fixture
def authorities(tmp_path):
    run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=authority", "-keyout", "key",
        "-out", "ca", cwd=tmp_path)
    with open(tmp_path / "ca", "a") as file, open(os.environ.get("ASSENT_TLS_CA", os.devnull)) as stages:
        file.write(stages.read())
    return tmp_path / "ca"


def test_a_relative_path_survives_a_change_of_directory(authorities, monkeypatch):
    monkeypatch.chdir(authorities.parent)
    client = assent.Client(tls="prefer", tls_ca="ca")
    monkeypatch.chdir("/")
    with client, client.lock("moved", wait_ms=0) as lock:
        assert lock.token > 0


def test_a_forked_worker_keeps_the_last_good_files(authorities):
    # Python warns of every fork() beside another thread, such as the session's.
    assert python("-W", "ignore:This process:DeprecationWarning", "-c", f"""
import os, assent
client = assent.Client(tls="prefer", tls_ca={str(authorities)!r})

def use():
    with client.transaction() as t:
        assert t.execute("bank_a", "SELECT 1") == [("1",)]

use()
os.truncate({str(authorities)!r}, 100)
if os.fork() == 0:
    use()
    os._exit(0)
assert os.wait()[1] == 0
""") == ""
