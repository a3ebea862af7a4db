import socket
import subprocess
import tempfile
from pathlib import Path

import pytest

from hosts import HUB, Host, shell, sql, until


@pytest.fixture(scope="session")
def servers():
    """Starts PostgreSQL, which demands the agent's password. All servers end with the process tree of ./run."""
    assert not shell("ip -oneline link show up"), "run these tests with ./run"
    folder = Path(tempfile.mkdtemp())
    shell(f"""ip link set lo up; ip link add hub up address 02:00:00:00:00:fe type bridge
        ip address add {HUB}/24 dev hub
        cd {folder}; chown nobody .
        as_nobody='setpriv --reuid nobody --regid nogroup --clear-groups'
        $as_nobody initdb --no-sync -U postgres pg
        printf 'host all assent_agent all scram-sha-256\\nhost all all all trust\\n' >pg/pg_hba.conf
        echo dynamic_shared_memory_type = sysv >>pg/postgresql.conf
        $as_nobody pg_ctl -D pg -l pg.log -o '-h {HUB} -k {folder} -c max_prepared_transactions=50' start""")
    sql("CREATE ROLE app LOGIN", "postgres")
    for database in "bank_a", "bank_b":
        sql(f"CREATE DATABASE {database} OWNER app", "postgres")
        sql("SET ROLE app; CREATE TABLE accounts AS SELECT 1 AS id, 1000000::bigint AS balance", database)
    return folder


@pytest.fixture
def other_servers(servers):
    """Starts MariaDB and Redis."""
    servers = Path(tempfile.mkdtemp(dir=servers))
    (servers / "users.sql").write_text("CREATE USER root, app;\nGRANT ALL ON *.* TO root WITH GRANT OPTION;\n"
                                       "CREATE DATABASE stock;\n")
    options = f"--no-defaults --user=root --datadir={servers}/mariadb --tmpdir={servers} --skip-name-resolve"
    shell(f"mariadb-install-db {options} --skip-test-db")
    (servers / "users.acl").touch()
    commands = [f"mariadbd {options} --socket=socket --init-file={servers}/users.sql",
                "redis-server --protected-mode no --appendonly yes --appendfsync always --aclfile users.acl"]
    running = [subprocess.Popen(command.split(), cwd=servers) for command in commands]

    def listens(port):
        with socket.socket() as probe:
            return probe.connect_ex((HUB, port)) == 0

    until(lambda: listens(3306) and listens(6379))
    yield
    for server in running:
        server.kill()
        server.wait()


@pytest.fixture
def new_hosts(servers, tmp_path):
    made = []

    def make(*names):
        made.extend(Host(name, tmp_path) for name in names)
        return made[-len(names):]

    yield make
    for host in made:
        host.destroy()
    if sql("SELECT 1 FROM pg_roles WHERE rolname = 'assent_agent'"):
        sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename IN ('assent_agent', 'app')")
        sql("DROP OWNED BY assent_agent", "bank_b")
        sql("DROP OWNED BY assent_agent; DROP ROLE assent_agent")


@pytest.fixture
def three(new_hosts):
    return new_hosts("m1", "m2", "m3")
