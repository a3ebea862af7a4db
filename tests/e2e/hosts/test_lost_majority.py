"""txadmin restore. The first tests run the manual's commands in each host's directory, without systemd."""
import json
import os
import re
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
from test_replace import NewHosts, lead, reinstall, save, status_of
from test_setup_group import AS_APP as AS_PLAIN_APP
from test_setup_group import balance, form
from test_setup_tls import certify

from hosts import BANKS, TRANSFER, Host, address_of, sql, until

PAGE = Path(__file__).parents[3] / "docs/operations/recover.md"
RESTORE = 'txadmin restore --directory "$node"'
ADAPTATIONS = {"sudo ": "", "txadmin restore": RESTORE, " --all": " --all --yes"}
FIRST, OTHERS = "3. Bring commits back", "4. Add the other machines"
LAST_STEPS = "5. Check the keys and resources", "6. Decide the remaining transactions", "7. Clean up"
AS_APP = f"""{AS_PLAIN_APP} [ ! -e "$node/ca.pem" ] ||
    export ASSENT_TLS_CA="$node/ca.pem" ASSENT_TLS_CERT="$node/cert.pem" ASSENT_TLS_KEY="$node/key.pem";"""
AT_RENAME = "strace -o /dev/null -e inject=/^rename:signal=KILL:when="
ONCE_STARTED = 'strace -o /dev/null -P "$node/txcoordd.pid" -e inject=write:signal=KILL'
ALL_PORTS = "{ 7401, 7402, 7501 }"


@pytest.fixture(autouse=True)
def release_locks(servers: Path) -> Iterator[None]:
    """Keeps the prepared branches of a failed test from blocking the next ones."""
    yield
    for line in sql("SELECT gid, database FROM pg_prepared_xacts").splitlines():
        name, database = line.split("|")
        sql(f"ROLLBACK PREPARED '{name}'", database)


def read_block(heading: str, index: int = 0) -> str:
    block: str = re.findall(r"```sh\n(.*?)```", PAGE.read_text().split(f"# {heading}\n")[1], re.DOTALL)[index]
    for old, new in ADAPTATIONS.items():
        block = block.replace(old, new)
    return block


def restore(host: Host, arguments: str = "", status: int | None = 0, under: str = "") -> str:
    return host.run(f"{under} {RESTORE} {arguments}", status)


def list_prepared() -> set[str]:
    """Returns the ids of the transactions with a prepared branch."""
    gids = sql("SELECT gid FROM pg_prepared_xacts").split()
    return {gid.removeprefix("assent-").rsplit("-", 1)[0] for gid in gids}


def leave_prepared(host: Host, crash_point: str) -> str:
    before = list_prepared()
    host.run(f"{AS_APP} ASSENT_CRASH=client.{crash_point} {TRANSFER}", None)
    new, = list_prepared() - before
    return new


def kill(host: Host, daemon: str) -> None:
    """Finds the daemon by its lock on the pid file, which an interrupted run may have left empty."""
    lock = f":{(host.node / f'{daemon}.pid').stat().st_ino} "
    pid, = (int(line.split()[4]) for line in Path("/proc/locks").read_text().splitlines() if lock in line)
    os.kill(pid, signal.SIGKILL)
    until(lambda: not Path(f"/proc/{pid}/exe").exists())


def await_no_leader(host: Host, address: str = "127.0.0.1") -> None:
    question = f"--coordinators tcp://{address}:7401 status"
    until(lambda: (status := host.ask(question))["role"] != "leader" and not status["leader"])


def count_restores(host: Host) -> int:
    return host.read("txcoordd.log").count("event=restored")


def assert_untouched(host: Host) -> None:
    assert not list(host.node.glob("data.before-restore-*")) and not (host.node / ".setup-restore").exists()


def assert_at_work(hosts: list[Host]) -> None:
    assert len(hosts[0].voters()) == len(hosts)
    for host in hosts:
        assert "committed" in host.run(f"{AS_APP} {TRANSFER}")
        host.run('txcoordd --check --config "$node/txcoordd.conf"')
    until(lambda: not list_prepared())
    assert balance("bank_a") + balance("bank_b") == 2000000


def lose(hosts: list[Host], folders: list[str], new_hosts: NewHosts) -> list[Host]:
    for host in hosts:
        host.destroy()
    return [reinstall(host, folder, new_hosts) for host, folder in zip(hosts, folders)]


def test_a_survivor_restores_and_its_agent_proves_a_decision(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, m3 = three
    form(*three)
    folders = [save(m1), save(m2)]
    agent, before = m3.read("txagentd.pid"), balance("bank_b")
    sql("REVOKE app FROM assent_agent")  # keeps the agent from carrying out its order
    for host, daemon in (m1, "txagentd"), (m2, "txagentd"), (m3, "txcoordd"):
        kill(host, daemon)
    proven = leave_prepared(m1, "decided")
    until(lambda: "permission denied" in m3.read("txagentd.log"))
    for host in m1, m2:
        host.destroy()

    said = m3.run(read_block(FIRST), 3)
    assert "restored from the log of m3" in said and "Run txadmin restore on m1 too" in said
    assert re.search(rf"commit: the agent of .* was told to commit it.*\n +{proven}\n", said)
    assert "Forming the group" not in said and "REVOKE AGAIN" in said
    assert f"{proven} is decided, but not finished" in said and "txagentd keeps running" in said
    assert "Don't restart an agent that has survived" in said
    sql("GRANT app TO assent_agent")
    until(lambda: not list_prepared())
    assert balance("bank_b") == before + 1 and "committed" in m3.run(f"{AS_APP} {TRANSFER}")
    assert len(list(m3.node.glob("data.before-restore-*/meta"))) == 1
    assert not status_of(m3)["ledger"]["restore_unconfirmed"]

    m1, m2 = lose([m1, m2], folders, new_hosts)
    assert "two voters" in m1.run(read_block(OTHERS))
    assert "All 3 machines are members" in m2.run(read_block(OTHERS))
    for step in LAST_STEPS:
        m3.run(read_block(step))
    assert "All 3 machines are members" in m3.run(read_block(FIRST))
    assert count_restores(m3) == 1 and m3.read("txagentd.pid") == agent
    lead(m1)
    lead(m3)
    assert_at_work([m1, m2, m3])

    # The restored group can lose its majority too. This time m1 has lost only its data, and keeps its agent.
    agent = m1.read("txagentd.pid")
    m3.destroy()
    kill(m1, "txcoordd")
    shutil.rmtree(m1.node / "data")
    await_no_leader(m2)
    assert "m1 is up, but its node is not" in restore(m2, "--lost m1,m3", 1)
    assert "restored from the log of m2" in restore(m2, "--lost m1,m3 --yes")
    restore(m1)
    assert m1.read("txagentd.pid") == agent
    assert_at_work([m1, m2])


def test_a_backup_restores_blank_machines_with_an_authority(three: list[Host], new_hosts: NewHosts) -> None:
    for host in three:
        certify(host, three[0])
    form(*three)
    folders = [save(host) for host in three]
    shelf = three[0].home.parent / "shelf"
    three[0].run(f"mkdir {shelf}; txadmin backup {shelf}/older.backup; {AS_APP} {TRANSFER}")
    three[0].run(f"txadmin backup {shelf}/newer.backup")
    for host in three:
        kill(host, "txagentd")
    unproven = [leave_prepared(three[0], "decided")]
    m1, m2, m3 = lose(three, folders, new_hosts)

    assert "--folder DIR" in restore(m2, "--lost m1,m2,m3", 2)
    assert "Name it with --folder" in restore(m2, "--lost m1,m2,m3 --folder saved saved", 2)
    assert "neither a node's data nor a backup" in restore(m2, "--lost m1,m2,m3 --folder saved", 1)
    assert "--lost m1,m2,m3" in restore(m2, f"--folder saved {shelf}", 1)
    assert "newer.backup" in restore(m2, f"--lost m1,m2,m3 --folder saved --dry-run {shelf}")
    assert_untouched(m2)
    shutil.copy(shelf / "newer.backup", m2.home / "assent.backup")
    said = m2.run(read_block(FIRST, 1), 3)
    assert re.search(rf"look: .*\n +{unproven[0]}\n", said) and "can commit" in said
    assert list_prepared() == set(unproven)
    assert "rm -r -- 'saved'" in said
    shutil.rmtree(m2.home / "saved")
    assert "rm -r" not in m2.run(read_block(FIRST, 1), 3)

    # The first machine's command only joins on the others.
    shutil.copy(shelf / "older.backup", m1.home)
    answer = json.loads(restore(m1, "--json --lost m1,m2,m3 --folder saved older.backup 2>/dev/null", 3))
    assert answer["missing"] == ["m3"] and [t["id"] for t in answer["transactions"]] == unproven
    assert count_restores(m1) == 0
    m1.run(f"txadmin resolve {unproven[0]} commit --yes")
    until(lambda: not list_prepared())
    assert "No transaction waits" in m1.run("txadmin restore --finish --yes")
    m3.run(read_block(OTHERS))
    assert_at_work([m1, m2, m3])


def test_private_addresses_and_an_unconfirmed_decision(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, m3 = three
    for host in three:
        host.append("txcoordd.conf", f"listen = tcp://{address_of(host.name)}:7401\n")
        host.append("txagentd.conf", f"listen = tcp://{address_of(host.name)}:7501\n")
    form(*three)
    assert not re.search('^advertise = "tcp', m3.read("txcoordd.conf"), re.MULTILINE)
    folders = [save(m1), save(m2)]
    assert "needs no restore" in restore(m3, "--lost m1,m2", 1)
    m3.run("txadmin node list --wait; txadmin node transfer 3")
    for host in three:
        kill(host, "txagentd")
    last = leave_prepared(m3, "decided")
    kill(m3, "txcoordd")  # so that it no longer knows that its last entry is committed
    m1, m2 = lose([m1, m2], folders, new_hosts)

    said = restore(m3, "--lost m1,m2", 3)
    assert "restored from the log of m3" in said and f"{last} (unconfirmed commit in the log of m3)" in said
    for host in m1, m2:
        restore(host, "--folder saved", 3)

    # All are members, but the operator must still repeat the command, and m3 is cut off from the majority.
    assert "All 3 machines" in restore(m3, "--lost m1,m2", 3)
    m3.close_port(7402)
    for host in m1, m2:
        host.close_port(ALL_PORTS, address_of("m3"))
    await_no_leader(m3, address_of("m3"))
    assert "A second restore would lose" in restore(m3, "--lost m1,m2", 1)
    assert "repeat this command without --lost" in said
    for host in m1, m2, m3:
        host.open_ports()
    m3.run("txadmin node list --wait")

    m3.run(f"txadmin resolve {last} commit --yes")
    until(lambda: not list_prepared())
    said = restore(m3, "--lost m1,m2")
    assert last not in said and "unconfirmed" not in said
    assert_at_work([m1, m2, m3])


def test_refusals_change_nothing(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, m3 = three
    form(*three)
    folders = [save(m1), save(m2)]
    m3.run("txadmin backup good; head -c -1 good >short")
    m3.run(f'txadmin setup --directory other --listen tcp://127.0.0.1:8401 --agent-listen tcp://127.0.0.1:8501 '
           f"--print-sql {BANKS} >/dev/null; setsid -f txcoordd --config other/txcoordd.conf >other.log 2>&1; "
           "export ASSENT_KEYS=other/keys ASSENT_COORDINATORS=tcp://127.0.0.1:8401; "
           "txadmin node init; txadmin backup foreign")
    assert "needs no restore" in restore(m3, "--lost m1,m2", 1)
    assert "did not create the node" in m3.run("env -u ASSENT_KEYS txadmin restore --directory other", 1)
    lead(m2)
    m1, = lose([m1], folders, new_hosts)
    assert "needs no restore" in restore(m1, "--lost m1,m2 --folder saved", 1)

    # A majority has its data, but cannot elect a leader.
    for host in m2, m3:
        host.close_port(7402)
    for host in m2, m3:
        await_no_leader(host)
    assert "m2,m3 still have their data" in restore(m3, "--lost m1,m2", 1)
    m2, = lose([m2], folders[1:], new_hosts)

    assert "m3 has survived" in restore(m1, "--lost m1,m2 --folder saved", 1)
    assert "--lost names m3" in restore(m1, "--lost m1,m2,m3 --folder saved", 1)
    for arguments in "", "--lost m1", "--lost m1,m22":
        assert "confirm that with --lost m1,m2\n" in restore(m3, arguments, 1)
    assert "no blanks" in restore(m3, "--lost m1, m2", 2)
    assert "short is damaged" in restore(m3, "--lost m1,m2 short", 1)
    (m3.home / "empty").mkdir()
    assert "empty has no file named" in restore(m3, "--lost m1,m2 --dry-run empty", 1)
    assert "belong to different groups" in restore(m3, "--lost m1,m2 foreign", 1)
    assert "the log of m3" in restore(m3, "--lost m1,m2 --dry-run good")
    m2.run("setsid -f python3 -m http.server 7401 >/dev/null 2>&1")
    until(lambda: "gives no status" in restore(m3, "--lost m1,m2 --dry-run --timeout 1s", None))
    m2.kill_programs()

    kill(m3, "txcoordd")
    for lost in "m1,m2", "m1,m2,m3":
        assert "m3 is up, but its node is not" in restore(m1, f"--lost {lost} --folder saved {m3.home}/good", 1)
    said = restore(m1, f"--lost m1,m2,m3 --yes --folder saved {m3.home}/foreign", 1)
    assert "belongs to another group" in said
    (m3.node / "data/meta").write_text("damaged")
    assert "add this machine to --lost" in restore(m3, "--lost m1,m2 --timeout 2s", 1)
    for host in m1, m3:
        assert_untouched(host)


def test_interrupted_runs_go_on_and_restore_once(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, m3 = three
    form(*three)
    folders = [save(m1), save(m2)]
    agent = m3.read("txagentd.pid")
    m1, m2 = lose([m1, m2], folders, new_hosts)
    await_no_leader(m3)
    lost = "--lost m1,m2"

    restore(m3, lost, None, AT_RENAME + "4")  # the salvage is written, but not the record
    assert (m3.node / "data/meta").exists() and list(m3.node.glob("salvaged/*"))

    # The node stops, but its data stays. After its restart it knows less, so earlier salvages must stay too.
    m3.run("mkdir bin; ln -s /bin/false bin/mv")
    assert "cannot move" in restore(m3, lost, 1, "PATH=$PWD/bin:$PATH")
    salvages = {path: path.stat().st_ino for path in m3.node.glob("salvaged/*")}
    assert "cannot move" in restore(m3, lost, 1, "PATH=$PWD/bin:$PATH")
    assert salvages == {path: path.stat().st_ino for path in salvages}
    assert len(list(m3.node.glob("salvaged/*"))) == len(salvages) + 1

    restore(m3, lost, None, "strace -o /dev/null -e inject=wait4:signal=KILL:when=2")
    assert not (m3.node / "data/meta").exists() and count_restores(m3) == 0

    # A restore that the node has not completed has served nobody, and begins again.
    restore(m3, lost, None, ONCE_STARTED)
    kill(m3, "txcoordd")
    (m3.node / "data/restoring").touch()
    restore(m3, lost, None, ONCE_STARTED)
    assert count_restores(m3) == 2 and re.search("^restore =", m3.read("txcoordd.conf"), re.MULTILINE)
    generation = status_of(m3)["ledger"]["generation"]

    assert "not confirmed yet" in restore(m1, "--folder saved", 3)
    kill(m3, "txcoordd")  # as a power cut would
    assert "restored from" in restore(m3, lost)
    assert not status_of(m3)["ledger"]["restore_unconfirmed"]

    # With one of two voters down, the old command looks like a new restore.
    kill(m1, "txcoordd")
    await_no_leader(m3)
    assert "A second restore would lose" in restore(m3, lost, 1)
    restore(m1)
    write = 1
    while "All 3 machines" not in restore(m2, "--folder saved", None, AT_RENAME + str(write)):
        write += 3
        assert write < 100
    assert count_restores(m3) == 2 and status_of(m3)["ledger"]["generation"] == generation
    assert m3.read("txagentd.pid") == agent
    assert_at_work([m1, m2, m3])


def test_two_of_five_survive_and_a_lost_one_returns(new_hosts: NewHosts) -> None:
    hosts = m1, m2, m3, m4, m5 = new_hosts("m1", "m2", "m3", "m4", "m5")
    form(*hosts, arguments=f"--group m1,m2,m3,m4,m5 {BANKS}")
    folders = [save(m1), save(m2)]
    lead(m4)
    kill(m5, "txcoordd")
    kill(m3, "txcoordd")
    kill(m3, "txagentd")
    m4.run("txadmin key revoke ops2 --yes")
    assert "committed" in m4.run(f"{AS_APP} {TRANSFER}")
    m1, m2 = lose([m1, m2], folders, new_hosts)
    await_no_leader(m4)
    lost = "--lost m1,m2,m3"

    assert "m5 is up, but its node is not" in restore(m4, lost, 1)
    assert "confirm that with --lost m1,m2,m3\n" in restore(m5, "", 1)  # which has started its node
    salvage = json.loads(restore(m4, f"{lost} --json 2>/dev/null", 3))["salvage"]
    assert "Copy this there" in restore(m4, lost, 3)
    assert "name the salvage" in restore(m5, lost, 1)
    shutil.copy(salvage, m5.home / "copy")
    assert "restored from copy" in restore(m5, f"{lost} copy")
    assert [key["revoked"] for key in m5.ask("key list")["keys"] if key["name"] == "ops2"] == [True]

    m3.run("ip link set eth0 down")  # keeps it from seeing the restored group
    restore(m3, "", 1)
    m3.run("ip link set eth0 up")
    assert "m3 runs with the data of the old group" in restore(m4, "", 1)
    assert "restored without this node's log" in restore(m3)
    assert list(m3.node.glob("salvaged/m3-*.salvage"))
    restore(m4)
    restore(m1, "--folder saved")
    assert "All 5 machines" in restore(m2, f'--folder saved --identity "{m1.node}/ops.key"')
    assert_at_work(hosts[2:] + [m1, m2])

    # In the next disaster, m4's old salvage says nothing about its node.
    for host in m1, m2, m3:
        host.destroy()
    kill(m4, "txcoordd")
    await_no_leader(m5)
    assert "m4 is up, but its node is not" in restore(m5, f"{lost} copy", 1)


def test_the_restored_machines_salvage_allows_no_second_group(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, m3 = three
    form(*three)
    m1, m2 = lose([m1, m2], [save(m1), save(m2)], new_hosts)
    await_no_leader(m3)
    salvage = json.loads(restore(m3, "--lost m1,m2 --json 2>/dev/null"))["salvage"]
    shutil.copy(salvage, m1.home / "copy")
    m3.close_port(ALL_PORTS)
    assert "no node has data on m3" in restore(m1, "--lost m1,m2 --folder saved copy", 1)
    assert_untouched(m1)


def test_the_second_of_two_simultaneous_restores_gives_way(three: list[Host], new_hosts: NewHosts) -> None:
    form(*three)
    backup = three[0].home.parent / "assent.backup"
    three[0].run(f"txadmin backup {backup}")
    m1, m2, _ = lose(three, [save(host) for host in three], new_hosts)
    arguments = f"--lost m1,m2,m3 --folder saved {backup}"
    restore(m1, arguments, None, ONCE_STARTED)
    m1.close_port(7401)
    restore(m2, arguments)
    m1.open_ports()

    said = restore(m1, arguments, 1)
    m1.run("txadmin --coordinators tcp://127.0.0.1:7401 --timeout 1s status", 4)
    assert "This machine's node is stopped" in said
    restore(m1, arguments)
    assert status_of(m1)["log"]["id"] == status_of(m2)["log"]["id"]
    assert_at_work([m1, m2])


def test_a_newer_backup_beats_a_survivor_that_lags(three: list[Host]) -> None:
    m1, m2, m3 = three
    form(*three)
    lead(m1)
    kill(m3, "txcoordd")
    m1.run("txadmin key revoke ops2 --yes; txadmin backup newer")
    for host in m1, m2:
        kill(host, "txcoordd")
        shutil.rmtree(host.node / "data")
        host.run('setsid -f txcoordd --config "$node/txcoordd.conf" >empty.log 2>&1')
        until(lambda: "role" in host.run("txadmin --json --coordinators tcp://127.0.0.1:7401 status", None))

    assert "may have a newer backup" in restore(m3, "--lost m1,m2", 1)
    assert_untouched(m3)
    assert "the log of m3" in restore(m3, "--lost m1,m2 --dry-run --yes")
    assert "newer" in restore(m3, f"--lost m1,m2 --dry-run {m1.home}/newer")

    # Without assent.backup, which was damaged, the dated backups count.
    m3.run(f'cd "$node"; mkdir -p data.backups; cp {m1.home}/newer data.backups/daily-2020-01-01.backup; '
           "rm -f data.backups/assent.backup")
    assert "restored from" in (said := restore(m3, "--lost m1,m2 --yes")) and "daily-2020-01-01.backup" in said
    assert [key["revoked"] for key in m3.ask("key list")["keys"] if key["name"] == "ops2"] == [True]
