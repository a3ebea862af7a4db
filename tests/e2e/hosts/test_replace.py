"""txadmin setup --save and --join --replace."""
import fcntl
import getpass
import itertools
import json
import os
import shutil
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection

from test_setup_group import AS_APP, GROUP, balance, folder_of, form

from hosts import BANKS, TRANSFER, Host, address_of, shell, sql, until

NewHosts = Callable[..., list[Host]]
REPLACE = "--join saved --replace"
FIRST_DRAWN = 32768
FITS_M1 = 65521  # --replace could give m1 this number, but not at its first draw


def save(host: Host) -> str:
    host.setup("--save")
    return json.dumps(folder_of(host, host.name))


def give(host: Host, folder: str) -> Host:
    (host.home / "saved").mkdir(mode=0o700, exist_ok=True)
    (host.home / "saved/join.json").write_text(folder)
    return host


def reinstall(host: Host, folder: str, new_hosts: NewHosts) -> Host:
    host.destroy()
    return give(new_hosts(host.name)[0], folder)


def status_of(host: Host) -> dict:
    return host.ask("--coordinators tcp://127.0.0.1:7401 status")


@contextmanager
def paused_setup(host: Host, arguments: str, stop: str) -> Iterator[None]:
    """Pauses setup during the block, and expects it to succeed. `stop` tells strace where to pause it."""
    with ThreadPoolExecutor() as pool:
        setup = pool.submit(host.setup, arguments, under=f"echo $$ >tracer; exec strace -o paused {stop}")
        until(lambda: "stopped by SIGSTOP" in host.run("cat paused", None))
        try:
            yield
        finally:
            # Resume setup, which is the child of strace.
            host.run("kill -CONT $(cat /proc/$(cat tracer)/task/*/children)")
        setup.result()


def lead(host: Host) -> None:
    def is_leader() -> bool:
        host.run(f"txadmin node transfer {status_of(host)['node']}", None)
        return status_of(host)["role"] == "leader"

    until(is_leader)


def renumber(host: Host, leader: Host, number: int, key_name: str = "") -> None:
    """Lets the node rejoin by hand with a new number, and with a new key if that has a name."""
    lead(leader)
    leader.run(f"txadmin node remove {status_of(host)['node']}")
    host.kill_programs()
    shutil.rmtree(host.node / "data")
    if key_name:
        host.run(f"""txadmin keygen "$node/new.key" --name {key_name} --role coordinator
                     sed -i -E '/^identity/s/node[0-9]+.key/new.key/' "$node/txcoordd.conf" """)
        key = host.run('txadmin key show "$node/new.key"').strip()
        leader.run(f"txadmin key add {key_name} coordinator {key}")
    host.run(f"""sed -i 's/^node_id.*/node_id = {number}/' "$node/txcoordd.conf"
                 setsid -f txcoordd --config "$node/txcoordd.conf" >renumbered.log 2>&1""")
    leader.run(f"txadmin node add {number} tcp://{host.name}:7402; txadmin node list --wait")


def move_name(hosts: list[Host], old: str, new: str) -> None:
    """Lets the name m2 lead to the address of another host."""
    for host in hosts:
        names = host.home / "hosts"
        names.write_text(names.read_text().replace(f"{address_of(old)} m2", f"{address_of(new)} m2"))


def await_commits() -> None:
    wanted = balance("bank_b") + 10
    until(lambda: balance("bank_b") >= wanted)


@contextmanager
def load(app: Host, member: Host) -> Iterator[None]:
    """Runs transfers with the member's present files, and checks the books afterwards."""
    app.node.mkdir()
    for name in "keys", "group.env", "app.key":
        shutil.copy(member.node / name, app.node)
    before = balance("bank_b")
    loop = f"{AS_APP} until [ -e stop ]; do {TRANSFER}; sleep 0.05; done >said 2>&1"
    with subprocess.Popen([*app.prefix, "bash", "-c", loop]):
        try:
            await_commits()
            yield
            await_commits()
        finally:
            (app.home / "stop").touch()
    until(lambda: sql("SELECT count(*) FROM pg_prepared_xacts") == "0")
    assert balance("bank_b") - before >= (app.home / "said").read_text().count("committed: ")
    assert balance("bank_a") + balance("bank_b") == 2000000


def test_the_first_machine_returns_with_its_own_settings(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, _ = three
    form(*three, arguments=f"{GROUP} {BANKS} --listen 'tcp://*:9000'")
    m1.run('umask 077; printf %032d 7 >"$node/token"')
    m1.run('sed -i "s/dbname=bank_a/& application_name=mine/" "$node"/*.conf')
    m1.append("txcoordd.conf",
              f'http_listen = 0.0.0.0:9401\nhttp_token_file = "{m1.node}/token"\nrestore = /gone\n')
    m1.append("txagentd.conf", 'weight = 3\nname = first\nhttp_listen = 10.77.0.99:9501\n'
              f'http_token_file = "{m1.node}/token"\n')
    shared = m1.read(".setup-shared")
    folder = save(m1)
    assert m1.read(".setup-shared") == shared
    assert "still has its data" in give(m1, folder).setup(REPLACE, 1)
    m1 = reinstall(m1, folder, new_hosts)
    assert "add --replace" in m1.setup("--join saved", 1) and not list(m1.node.iterdir())
    assert "lacks the address of http_listen" in m1.setup(REPLACE)
    *others, number = m2.voters()
    assert others == [2, 3] and number >= FIRST_DRAWN and number % 16 == 1
    assert f'name = "agent{number}"' in m1.read("txagentd.conf") and 'weight = "3"' in m1.read("txagentd.conf")
    with closing(HTTPConnection(address_of("m1"), 9401, timeout=60)) as http:
        http.request("GET", "/metrics", headers={"Authorization": f"Bearer {7:032}"})
        assert b"assent_ready" in http.getresponse().read()
    assert json.loads(m1.setup(f"{REPLACE} --json 2>/dev/null"))["errors"] == 0
    assert "revoke" not in m2.setup(GROUP)
    assert "Keeping this machine's own resource.bank_a" in m1.join(m2)
    assert "no secret keys" in m1.setup("--join join --replace", 1)
    assert "revoke" not in m1.setup(GROUP) and len(m1.ask("key list")["keys"]) == 12
    m1 = reinstall(m1, save(m1), new_hosts)
    m1.setup(REPLACE)
    assert m2.voters()[:-1] == [2, 3] and m2.voters()[-1] in range(number + 16, number + 257, 16)


def test_all_machines_are_replaced_under_load(three: list[Host], new_hosts: NewHosts) -> None:
    form(*three)
    app, = new_hosts("app")
    folders = [save(host) for host in three]
    with load(app, three[0]):
        for i, folder in enumerate(folders):
            three[i] = reinstall(three[i], folder, new_hosts)
            three[i].setup(REPLACE)
            await_commits()
        voters = three[0].voters()
        assert len(voters) == 3 and min(voters) >= FIRST_DRAWN
        until(lambda: {a["agent"] for r in three[0].ask("resources")["resources"] for a in r["served_by"]}
              == {f"agent{number}" for number in voters})
        for host in three:
            lead(host)
            assert "committed" in app.run(f"{AS_APP} {TRANSFER}")


def test_an_old_machine_returns_in_a_partition(three: list[Host], new_hosts: NewHosts) -> None:
    m1, old, m3 = three
    form(*three)
    app, new = new_hosts("app", "m4")
    move_name([new], "m2", "m4")
    folder = save(old)
    assert "still answers" in give(new, folder).setup(REPLACE, 1) and not list(new.node.iterdir())
    with load(app, m1):
        shell("ip link set m2 down")
        move_name([m1, m3, app], "m2", "m4")
        new.setup(REPLACE)
        voters = m1.voters()
        lead(m3)
        for near, far in itertools.product((m1, new), (old, m3)):
            near.run(f"ip route add blackhole {address_of(far.name)}")
        move_name([m3], "m4", "m2")
        shell("ip link set m2 up")
        until(lambda: status_of(m3)["role"] != "leader")
        await_commits()
        lock = f"{AS_APP} txadmin lock --timeout 10s job -- echo granted"
        assert "granted" in new.run(lock)
        assert "granted" not in old.run(lock, 4)
        assert "leader" not in (status_of(old)["role"], status_of(m3)["role"])
        move_name([m3], "m2", "m4")
        for near in m1, new:
            near.run("ip route flush type blackhole")
        lead(m1)
        until(lambda: "both advertise tcp://m2:7501" in m1.run("txadmin doctor", None))
        app.run(f"{AS_APP} for _ in $(seq 10); do txadmin exec --on bank_a,bank_b -c 'SELECT 1'; done")
        assert "for good" in give(old, folder).setup(REPLACE, 1)
        assert "for good" in old.setup("--join saved", 1)
        assert "no voter" in old.setup("--save", 1)
        assert m1.voters() == voters


def test_an_empty_voter_is_replaced_with_its_first_folder(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, _ = three
    form(*three)
    m2 = reinstall(m2, json.dumps(folder_of(m1, "m2")), new_hosts)
    assert "Add --replace" in m2.setup("--join saved", 1)
    m2.setup(REPLACE)
    number = m1.voters()[-1]
    m2.kill_programs()
    shutil.rmtree(m2.node / "data")
    m2.setup(REPLACE)
    assert m1.voters()[:-1] == [1, 3] and m1.voters()[-1] in range(number + 16, number + 257, 16)


def test_a_replacement_goes_on_after_interruptions(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, _ = three
    form(*three)
    m2 = reinstall(m2, save(m2), new_hosts)
    m2.close_port(7402)  # ends the last run between the removal and the addition
    for write in itertools.count(1):
        killer = f"strace -o /dev/null -e inject=/^rename:signal=KILL:when={write}"
        said = m2.setup(f"{REPLACE} --timeout 10s || echo status $?", under=killer)
        if "status 137" not in said:
            break
    assert write > 5 and "status " in said and "node remove" not in said and m1.voters() == [1, 3]
    abandoned = status_of(m2)["node"]
    m2.open_ports()
    m2.setup(REPLACE)
    number = status_of(m2)["node"]
    assert number != abandoned and m1.voters() == [1, 3, number]


def test_an_abandoned_node_gets_no_data_while_it_is_renumbered(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, _ = three
    form(*three)
    m2 = reinstall(m2, save(m2), new_hosts)
    m2.close_port(7402)
    assert "status " in m2.setup(f"{REPLACE} --timeout 10s || echo status $?")
    abandoned = status_of(m2)["node"]
    # Pause setup at its third write: the first two are the drafts, after which it has chosen the number.
    with paused_setup(m2, REPLACE, "-e trace=/^rename -e inject=/^rename:signal=STOP:when=3"):
        m2.open_ports()
        m1.run(f"txadmin --timeout 10s node add {abandoned} tcp://m2:7402", None)
    assert m1.voters() == [1, 3, status_of(m2)["node"]]


def test_a_repetition_waits_for_the_abandoned_addition(three: list[Host], new_hosts: NewHosts) -> None:
    """The leader allows no other change for 20 election timeouts, which here outlasts an ordinary request."""
    m1, m2, _ = three
    for host in three:
        host.append("txcoordd.conf", "election = 1500ms\n")
    form(*three)
    lead(m1)
    m2 = reinstall(m2, save(m2), new_hosts)
    m2.close_port(7402)
    with ThreadPoolExecutor() as pool:
        first = pool.submit(m2.setup, REPLACE, None)
        until(lambda: any(node["role"] == "catching up" for node in m1.ask("node list")["nodes"]))
        m2.kill_programs()
        first.result()
    m2.open_ports()
    m2.setup(REPLACE)
    assert m1.voters() == [1, 3, status_of(m2)["node"]]


def test_the_predecessor_may_leave_just_before_its_removal(three: list[Host], new_hosts: NewHosts) -> None:
    """The leader drops an abandoned node by itself, when its addition times out."""
    m1, m2, _ = three
    form(*three)
    m2 = reinstall(m2, save(m2), new_hosts)
    third_line = '-P "$PWD/said" -e trace=write -e inject=write:signal=STOP:when=3'
    with paused_setup(m2, f"{REPLACE} >said", third_line):
        assert "Replacing node 2 " in m2.run("cat said")
        m1.run("txadmin node remove 2")
    assert m1.voters() == [1, 3, status_of(m2)["node"]]


def test_an_empty_node_of_another_machine_keeps_running(three: list[Host], new_hosts: NewHosts) -> None:
    form(*three)
    m2 = reinstall(three[1], save(three[1]), new_hosts)
    m2.close_port(7402)
    assert "status " in m2.setup(f"{REPLACE} --timeout 3s || echo status $?")
    before = status_of(m2)["node"]
    m2.run("""sed -i 's/^node_id.*/node_id = 3/' "$node/txcoordd.conf" """)
    assert "leaves it alone" in m2.setup(REPLACE, 1)
    assert status_of(m2)["node"] == before


def test_a_number_in_restored_settings_is_not_used_again(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, _ = three
    form(*three)
    folder = save(m2)
    m2 = reinstall(m2, folder, new_hosts)
    m2.setup(REPLACE)
    former = status_of(m2)["node"]
    m2.kill_programs()
    until(lambda: "refused" not in m1.run(f"txadmin node remove {former} || echo refused"))
    shutil.rmtree(m2.node / "data")  # leaves what a backup of the settings would restore
    m2.setup(REPLACE)
    number = status_of(m2)["node"]
    assert number != former and m1.voters() == [1, 3, number]


def test_two_setups_exclude_each_other(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, _ = three
    form(*three)
    m2 = reinstall(m2, save(m2), new_hosts)
    # The first setup waits at its first message, because this pipe is full.
    m2.run("mkfifo said")
    reader = os.open(m2.home / "said", os.O_RDWR | os.O_NONBLOCK)
    os.write(reader, bytes(fcntl.fcntl(reader, fcntl.F_GETPIPE_SZ)))
    with ThreadPoolExecutor() as pool:
        first = pool.submit(m2.setup, f"{REPLACE} >said")
        try:
            until(lambda: (m2.node / "txcoordd.conf").exists())
            for arguments in REPLACE, "--save", GROUP, "":
                assert "another setup is working" in m2.setup(f"{arguments} --timeout 5s", 1)
        finally:
            os.read(reader, 1 << 20)
        first.result()
    os.close(reader)
    assert m1.voters() == [1, 3, status_of(m2)["node"]]
    m2.setup("--save")  # the daemons have not inherited the lock


def test_outdated_folders(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, m3 = three
    form(*three)
    folder = save(m2)
    m3 = reinstall(m3, save(m3), new_hosts)
    m4, = new_hosts("m4")
    m1.run("txadmin node remove 3; txadmin key revoke node3 --yes")
    m1.setup("--group m1,m2,m4")
    m4.join(m1)
    assert "folder is outdated" in m3.setup(REPLACE, 1) and not list(m3.node.iterdir())
    lead(m4)
    sql("ALTER ROLE assent_agent PASSWORD 'changed'")
    for host in m1, m4:
        (host.node / "postgresql.pass").write_text("*:*:*:*:changed\n")
    m2 = reinstall(m2, folder, new_hosts)
    names = m2.home / "hosts"
    names.write_text(names.read_text().replace(" m3", " retired"))
    assert "copy a member's keys file" in m2.setup(REPLACE, None)
    shutil.copy(m1.node / "keys", m2.node)
    said = m2.setup(REPLACE, 3)
    assert "outdated password" in said and "node remove" not in said
    assert len(m1.voters()) == 3 and "m4" in m2.read("group.env") and "m3" not in m2.read("group.env")
    m1.setup("--group m1,m2,m4")
    assert "Replacing postgresql.pass" in m2.join(m1)


def remove_database(hosts: list[Host], name: str) -> None:
    for host in hosts:
        host.run(f'sed -i "/^resource.{name} /d" "$node/txagentd.conf"')
        host.setup("", None)  # restarts the agent; doctor misses one for the database
    hosts[0].run(f"txadmin resource remove {name}")


def databases(host: Host) -> list[str]:
    return [r["resource"] for r in host.ask("resources")["resources"] if r["listed"]]


def test_a_key_for_all_resources_does_not_show_a_removal(three: list[Host], new_hosts: NewHosts) -> None:
    m1, _, m3 = three
    form(*three)
    key, = (k["key"] for k in m1.ask("key list")["keys"] if k["name"] == "agent3")
    m1.run(f"txadmin key add agent3 agent {key} '*'")
    folder = save(m3)
    remove_database(three, "bank_b")  # as after a restore from a backup that is older than the folder
    reinstall(m3, folder, new_hosts).setup(REPLACE)
    assert databases(m1) == ["bank_a", "bank_b"]


def test_an_old_folder_brings_no_removed_database_back(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, m3 = three
    form(*three)
    folder = save(m3)
    remove_database(three, "bank_b")
    assert "leaving out bank_b" in m2.setup("--join join")
    m3 = reinstall(m3, folder, new_hosts)
    said = m3.setup(REPLACE)
    assert "leaving out bank_b" in said and "outdated password" not in said
    assert f"app.key belongs to {getpass.getuser()}" in said and "chown USER" in said
    assert databases(m1) == ["bank_a"] and m1.agents("bank_a") == 3
    assert "bank_b" not in m3.read("txagentd.conf")

    # The folder has none of the group's databases.
    m1.setup(f"{GROUP} --applications app --database 'bank_c postgresql host=db dbname=bank_b'")
    m2.join(m1)
    m3.join(m1)
    remove_database([m1, m2, m3], "bank_a")
    m3 = reinstall(m3, folder, new_hosts)
    said = m3.setup(REPLACE, 3)
    assert "is a voter again" in said and "does not serve bank_c" in said and "outdated password" not in said
    m1.setup(GROUP)
    m3.join(m1)
    assert databases(m1) == ["bank_c"] and m1.agents("bank_c") == 3


def test_a_removed_database_of_the_registry_is_named(three: list[Host], new_hosts: NewHosts) -> None:
    m1, _, m3 = three
    form(*three)
    m1.run("txadmin resource add extra postgresql 'host=db dbname=bank_b user=assent_agent'")
    m3.append("txagentd.conf", "serve = extra\n")
    folder = save(m3)
    m1.run("txadmin resource remove extra")
    m3 = reinstall(m3, folder, new_hosts)
    said = m3.setup(REPLACE, 3)
    assert "the group has no database extra" in said and "outdated password" not in said
    m3.run('sed -i /^serve/d "$node/txagentd.conf"')
    m3.setup("")


def test_a_plain_join_does_not_wait_for_a_retired_machine(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, m3 = three
    form(*three)
    m3.destroy()
    m4, = new_hosts("m4")
    m1.run("txadmin node remove 3; txadmin key revoke node3 --yes")
    m1.setup("--group m1,m2,m4")
    m4.join(m1)
    lead(m1)
    m2.kill_programs()
    m1.run("txadmin node remove 2")
    shutil.rmtree(m2.node / "data")
    said = m2.setup("--join join", 1)
    assert "m3 has left the group" in said and "node remove" not in said


def test_a_node_at_another_address_is_not_removed(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, _ = three
    form(*three)
    folder = save(m2)
    m2.destroy()
    m1.run("txadmin node remove 2")
    m4, m2 = new_hosts("m4", "m2")
    give(m4, folder.replace('m2"', 'm4"').replace("m2:", "m4:").replace(" m2 ", " m4 ")).setup(REPLACE)
    voters = m1.voters()
    m4.destroy()
    assert "but another address" in give(m2, folder).setup(REPLACE, 1) and m1.voters() == voters


def test_a_node_that_was_numbered_by_hand_is_no_replacement(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, m3 = three
    form(*three)
    folder = save(m1)
    renumber(m3, m2, FITS_M1)
    m2.setup(GROUP)
    m1 = reinstall(m1, folder, new_hosts)
    assert "but another address" in m1.setup(REPLACE, 1) and m2.voters() == [1, 2, FITS_M1]


def test_a_live_node_belongs_to_no_retired_machine(three: list[Host]) -> None:
    m1, _, m3 = three
    form(*three)
    renumber(m3, m1, FITS_M1 + 2, "third")
    m1.run("txadmin key revoke node3 --yes; txadmin node list --wait")
    assert "node remove" not in m1.setup(GROUP) and f"# machine {FITS_M1 + 2} m3" in m1.read("keys")


def test_a_replaced_machine_keeps_its_node_beside_a_fitting_key(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, m3 = three
    form(*three)
    m1 = reinstall(m1, save(m1), new_hosts)
    m1.setup(REPLACE)
    renumber(m3, m2, 2001, "node2001")
    assert "former machine m1" not in m2.setup(GROUP)
    m1.join(m2, None)
    folder = save(m1)
    m2.kill_programs()
    m3.kill_programs()
    until(lambda: status_of(m1)["role"] != "leader")
    m1.setup("--save --timeout 3s", 4)
    assert json.dumps(folder_of(m1, "m1")) == folder and not (m1.node / "join/m3").exists()
    names = m1.home / "hosts"
    names.write_text(names.read_text().replace(" m1", " unnamed"))
    assert "fits several machines" in m1.setup("--save --timeout 3s", 1)


def test_a_repeated_replacement_removes_no_other_node(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, m3 = three
    form(*three)
    renumber(m3, m2, 2001)
    m1 = reinstall(m1, save(m1), new_hosts)
    m1.setup(REPLACE)
    m2.setup(GROUP)
    renumber(m3, m2, FITS_M1)
    voters = m2.voters()
    lead(m2)
    m3.kill_programs()
    assert "is a voter again" in m1.setup(REPLACE, None) and m2.voters() == voters


def test_two_of_five_are_replaced(new_hosts: NewHosts) -> None:
    hosts = new_hosts("m1", "m2", "m3", "m4", "m5")
    form(*hosts, arguments=f"--group m1,m2,m3,m4,m5 {BANKS}")
    for host in [reinstall(host, save(host), new_hosts) for host in hosts[:2]]:
        host.setup(REPLACE)
    voters = hosts[2].voters()
    assert voters[:3] == [3, 4, 5] and len(voters) == 5


def test_without_a_majority_only_a_restore_helps(three: list[Host], new_hosts: NewHosts) -> None:
    form(*three)
    folders = [save(host) for host in three]
    backup = three[0].home.parent / "backup"
    three[0].run(f"txadmin backup {backup}")
    m1, m2 = (reinstall(three[i], folders[i], new_hosts) for i in range(2))
    assert "must have a majority" in m1.setup(REPLACE, 4) and not list(m1.node.iterdir())
    m1.append("txcoordd.conf", f"restore = {backup}\n")
    assert "stop all old nodes" in m1.setup(REPLACE, 1)
    m3 = three[2]
    m3.kill_programs()
    shutil.rmtree(m3.node / "data")
    assert "is a voter again" in m1.setup(REPLACE, None)
    m1.run('sed -i /^restore/d "$node/txcoordd.conf"; txadmin confirm-restore --yes')
    m2.setup(REPLACE)
    give(m3, folders[2]).setup(REPLACE)
    assert len(m1.voters()) == 3 and "committed" in m2.run(f"{AS_APP} {TRANSFER}")
