"""Runs client.c on musl and on arm64, against the servers and the encrypting daemons of tests/e2e/stage."""

import contextlib
import itertools
import os
import re
import subprocess
import time

import psycopg
import pytest

BUILD = "build/platforms"
EMULATOR = {"musl": [], "arm64": ["qemu-aarch64", "-L", "/usr/aarch64-linux-gnu"]}
BANKS = "bank_a", "bank_b"
UNCHANGED, MOVED = [1000, 1000], [990, 1010]
ACCOUNTS = itertools.count(1)


class Failure(Exception):
    pass


class Client:
    """Commands one process, which runs one transaction, and serves as its database driver."""

    def __init__(self, process, connections):
        self.process, self.connections = process, connections
        self.dies_at = None

    def __call__(self, command, subject="", text=""):
        self.send(command, subject, text)
        while True:
            kind, subject, text = self.read_field(), self.read_field(), self.read_field()
            if kind == "done":
                return text
            if kind == "error":
                raise Failure(f"{subject}: {text}")
            if self.dies_at and self.dies_at in text:
                return self.process.kill()
            self.send(*self.execute(subject, text))

    def send(self, *fields):
        self.process.stdin.write("".join(f"{field}\0" for field in fields))
        self.process.stdin.flush()

    def read_field(self):
        characters = []
        while (character := self.process.stdout.read(1)) != "\0":
            assert character, f"the client has ended with status {self.process.wait()}"
            characters.append(character)
        return "".join(characters)

    def execute(self, bank, sql):
        try:
            result = self.connections[bank].execute(sql, prepare=False).pgresult
        except psycopg.Error as error:
            return "error", error.sqlstate, error.diag.message_primary
        value = result.get_value(0, 0) if result.ntuples and result.nfields else None
        return ("null", "", "") if value is None else ("value", "", value.decode())

    def write(self, branch, bank, sql):
        if branch == "remote":
            self("exec", bank, sql)
        else:
            self("enlist", bank)
            self.connections[bank].execute(sql)

    def transfer(self, branch, account):
        self("begin")
        self.write(branch, "bank_a", add(account, -10))
        self.write(branch, "bank_b", add(account, 10))


def connect(bank):
    return psycopg.connect(os.environ[f"STAGE_{bank.upper()}"], autocommit=True, client_encoding="utf8")


def add(account, amount):
    return f"UPDATE accounts SET balance = balance + {amount} WHERE id = {account}"


def read_settled(bank, account):
    with connect(bank) as conn:
        while conn.execute("SELECT gid FROM pg_prepared_xacts").fetchall():
            time.sleep(0.1)
        return conn.execute("SELECT balance FROM accounts WHERE id = %s", [account]).fetchone()[0]


def balances(account):
    return [read_settled(bank, account) for bank in BANKS]


@pytest.fixture(params=EMULATOR)
def platform(request):
    return request.param


@pytest.fixture(params=["direct", "remote"])
def branch(request):
    return request.param


@pytest.fixture
def account():
    return next(ACCOUNTS)


@pytest.fixture
def start(platform):
    # A host name makes the library start its resolver's thread.
    addresses = os.environ["ASSENT_COORDINATORS"].replace("127.0.0.1", "localhost")
    clients = []

    def start_client(**environment):
        process = stack.enter_context(subprocess.Popen(
            [*EMULATOR[platform], f"{BUILD}/{platform}/client"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            encoding="utf-8", env=os.environ | {"ASSENT_COORDINATORS": addresses} | environment))
        connections = {bank: stack.enter_context(contextlib.closing(connect(bank))) for bank in BANKS}
        clients.append(Client(process, connections))
        return clients[-1]

    with contextlib.ExitStack() as stack:
        yield start_client
    assert all(client.process.returncode == 0 or client.dies_at for client in clients)


@pytest.fixture
def client(start):
    return start()


def test_the_library_needs_only_the_platforms_libc(platform):
    elf = subprocess.check_output(["readelf", "-d", f"{BUILD}/{platform}/root/lib/libtx-core.so"], text=True)
    expected = {"musl": {"libc.so"}, "arm64": {"libc.so.6", "ld-linux-aarch64.so.1"}}
    assert set(re.findall(r"NEEDED.*\[(.*)\]", elf)) == expected[platform]


def test_the_jars_library_is_where_its_loader_looks(platform):
    folder = {"musl": "linux-x86_64-musl", "arm64": "linux-aarch64"}[platform]
    assert os.listdir(f"{BUILD}/{platform}/jar/assent/internal/libtx") == [folder]


def test_commit(client, branch, account):
    client.transfer(branch, account)
    client("commit")
    assert balances(account) == MOVED


def test_rollback(client, branch, account):
    client.transfer(branch, account)
    client("rollback")
    assert balances(account) == UNCHANGED


def test_a_failed_prepare_rolls_back_the_other_bank(client, branch, account):
    with connect("bank_b") as conn:
        conn.execute("CREATE TABLE IF NOT EXISTS größe (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
    client("begin")
    client.write(branch, "bank_a", add(account, -10))
    client.write(branch, "bank_b", "INSERT INTO größe VALUES (1), (1)")
    with pytest.raises(Failure, match="rolled back.*größe"):
        client("commit")
    assert balances(account) == UNCHANGED


def test_the_agent_commits_after_a_crash(client, account):
    client.transfer("direct", account)
    client.dies_at = "COMMIT PREPARED"
    client("commit")
    assert client.process.wait() == -9
    assert balances(account) == MOVED


def test_a_service_joins(start, account):
    caller, service = start(), start()
    caller("begin")
    caller.write("direct", "bank_a", add(account, -10))
    service("join", "client", caller("call", "billing"))
    service.write("direct", "bank_b", add(account, 10))
    caller("accept", service("vote"))
    caller("commit")
    assert balances(account) == MOVED


def test_a_lock_with_a_name_beyond_ascii(client, account):
    """char is unsigned on arm64."""
    client.transfer("direct", account)
    client("lock", "Überweisung-€")
    client("commit")
    assert balances(account) == MOVED


def test_a_value_that_is_larger_than_a_stack(client):
    client("begin")
    assert client("exec", "bank_a", "SELECT repeat('€', 100000)") == "€" * 100000
    client("commit")


def test_an_unknown_key_is_refused(start, tmp_path):
    key = str(tmp_path / "stranger.key")
    subprocess.run(["build/test/txadmin", "keygen", key, "--name", "stranger", "--role", "client"], check=True)
    with pytest.raises(Failure, match="not permitted"):
        start(ASSENT_IDENTITY=key)("begin")
