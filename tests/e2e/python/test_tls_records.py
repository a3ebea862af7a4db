"""Replies arrive in TLS records of 16 kB. Some versions of libpq leave a part of such a record unread."""

import asyncio
import contextlib
import select
import socket
import ssl
import threading

import assent
import psycopg
import pytest
from banks import BANK_A, BANK_B, admin, run, sql
from psycopg.conninfo import conninfo_to_dict, make_conninfo

# A row with n makes the commit send n warnings of 6 kB, after a task has stopped waiting for replies alone.
NOISE = """
CREATE TABLE noise (n int);
ALTER TABLE noise OWNER TO app;
CREATE FUNCTION warn() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN PERFORM pg_sleep(0.05);
    FOR i IN 1..NEW.n LOOP RAISE WARNING USING MESSAGE = repeat('x', 6000); END LOOP; RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER noise AFTER INSERT ON noise INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION warn()
"""
TOUCH = "UPDATE accounts SET balance = balance WHERE id = 1"
SIZES = range(1, 17)


def relay(plain, tls):
    """Gather each reply up to ReadyForQuery, so that it leaves in full records."""
    bank = conninfo_to_dict(BANK_A)
    plain.recv(8)
    plain.sendall(b"S")
    with (contextlib.suppress(OSError), tls.wrap_socket(plain, server_side=True) as client,
          socket.create_connection((bank["host"], bank["port"])) as server):
        reply = b""
        while data := (source := select.select([client, server], [], [])[0][0]).recv(65536):
            if source is client:
                server.sendall(data)
            elif (reply := reply + data)[-6:-1] == b"Z\0\0\0\5":
                client.sendall(reply)
                reply = b""


@pytest.fixture(scope="module")
def proxied(tmp_path_factory):
    pem = tmp_path_factory.mktemp("proxy") / "pem"
    run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=proxy", "-keyout", pem,
        "-out", pem)
    (tls := ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)).load_cert_chain(pem)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=relay, args=(listener.accept()[0], tls), daemon=True).start()

    sql(admin(BANK_A), NOISE)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        (acceptor := threading.Thread(target=accept)).start()
        yield make_conninfo(BANK_A, port=listener.getsockname()[1], sslmode="require", gssencmode="disable")
        listener.shutdown(socket.SHUT_RDWR)
        acceptor.join()
    sql(admin(BANK_A), "DROP TABLE noise; DROP FUNCTION warn")


def test_a_long_reply_to_the_prepare(client, connect, proxied, b):
    a = connect(proxied)
    for n in SIZES:
        with client.transaction() as t:
            t.enlist("bank_a", a)
            t.enlist("bank_b", b)
            sql(a, "INSERT INTO noise VALUES (%s)", n)
            sql(b, TOUCH)


def test_a_task_reads_it_too(proxied):
    async def commit_each_size():  # The timeouts are long, because the task also reads when one ends.
        async with (assent.AsyncClient(transaction_timeout_ms=3600_000, commit_timeout_ms=3600_000) as client,
                    await psycopg.AsyncConnection.connect(proxied) as a,
                    await psycopg.AsyncConnection.connect(BANK_B) as b):
            for n in SIZES:
                async with client.transaction() as t:
                    await t.enlist("bank_a", a)
                    await t.enlist("bank_b", b)
                    await a.execute("INSERT INTO noise VALUES (%s)", [n])
                    await b.execute(TOUCH)

    asyncio.run(asyncio.wait_for(commit_each_size(), 120))
