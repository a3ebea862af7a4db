"""txadmin setup --group and --join. tests/e2e/packaging/packages runs them under systemd."""
import itertools
import json
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

from hosts import BANKS, TRANSFER, address_of, sql, until

GROUP = "--group m1,m2,m3"
AS_APP = 'set -a; . "$node/group.env"; ASSENT_IDENTITY=$node/app.key;'


def form(first, *others, arguments=f"{GROUP} {BANKS}"):
    first.setup(arguments)
    for host in others:
        said = host.join(first)
    assert f"All {1 + len(others)} machines are members" in said


def folder_of(inviter, name):
    return json.loads((inviter.node / "join" / name / "join.json").read_text())


def balance(database):
    return int(sql("SELECT balance FROM accounts", database))


def test_short_way_from_nothing(three):
    m1, m2, m3 = three
    said = m1.setup(f"{GROUP} {BANKS}")
    assert "tcp://*:7402" in said and "rm -r" in said
    assert m1.run('stat -c %a "$node"/join/m2{,/*}') == "700\n600\n"
    assert m1.read("ops.key").split()[-1] not in str(folder_of(m1, "m2"))
    assert "has also run on: m3" in m2.join(m1)
    assert m1.voters() == [1]
    assert "All 3 machines are members" in m3.join(m1)
    assert m3.voters() == [1, 2, 3] and m3.agents("bank_a") == 3
    assert "committed" in m2.run(f"{AS_APP} {TRANSFER}")
    pid = m1.read("txcoordd.pid")
    assert json.loads(m1.setup(f"{GROUP} --json 2>/dev/null"))["errors"] == 0
    assert m1.read("txcoordd.pid") == pid and "secrets" not in folder_of(m1, "m2")
    # txadmin finds the other nodes by itself, even in a file that Windows has saved.
    m2.kill_programs()
    (m2.node / "group.env").write_text(m2.read("group.env"), encoding="utf-8-sig", newline="\r\n")
    assert m2.voters() == [1, 2, 3]


def test_a_group_on_chosen_addresses(three):
    m1, m2, m3 = three

    def options(name):
        address = f"tcp://{address_of(name)}"
        return f"--listen {address}:7401 --peer-listen {address}:7402 --agent-listen {address}:7501"

    m1.run(f"""mkdir -m 700 "$node"; host={address_of('m1')}
               printf '%s = tcp://%s\\n' listen "$host:7401" peer_listen "$host:7402" >"$node/txcoordd.conf"
               echo "listen = tcp://$host:7501" >"$node/txagentd.conf" """)
    m1.setup(f"{GROUP} {BANKS}")
    m2.join(m1, arguments=options("m2"))
    m3.join(m1)
    m3.join(m1, arguments=options("m3"))  # a member moves from all addresses to one
    assert m1.voters() == [1, 2, 3] and m1.agents("bank_a") == 3
    for name, host in zip(("m1", "m2", "m3"), three):
        listeners = {line.split()[3] for line in host.run("ss -Hltn").splitlines()}
        assert listeners == {f"{address_of(name)}:{port}" for port in (7401, 7402, 7501)}


def test_short_refusals_change_nothing(new_hosts):
    m1, = new_hosts("m1")
    for arguments, message in [
        (f"--group m1,m2 {BANKS}", "three or five"),
        (f"--group m2,m3,m4 {BANKS}", "none of the group's machines is this one"),
        (f"--group m1,m2,{address_of('m2')} {BANKS}", "the same machine"),
        (f"--group localhost,m2,m3 {BANKS}", "cannot reach localhost"),
        (f"--group m1,m2,../m3 {BANKS}", "no host name"),
        (f"--group m1,m2,m3:7401 {BANKS}", "Leave out scheme and port"),
        (f"{GROUP} {BANKS} --listen tcp://127.0.0.1:9000", "tcp://*:9000"),
        (f"{GROUP} --applications app --database 'a postgresql host=db,localhost port=99 dbname=a'",
         "--database 'a postgresql host=HOST port=99'"),
        (f"{GROUP} --applications app --database 'a postgresql dbname=a'", "cannot reach a"),
        (f"{GROUP} --applications app --database 'a mariadb mysql://[::1]/a'", "cannot reach a"),
        (f"{GROUP} --database 'a redis unix_socket=/a'", "cannot reach a"),
        (f"{GROUP} --join join", "Leave out --group"),
        ("--join join", "Copy it here"),
    ]:
        assert message in m1.setup(arguments, 2)
        assert not list(m1.node.glob("*"))


def test_the_first_machine_is_destroyed_under_load_and_replaced(three, new_hosts):
    m1, m2, m3 = three
    app, m4 = new_hosts("app", "m4")
    form(*three)
    app.node.mkdir()
    for name in "keys", "group.env", "app.key":
        shutil.copy(m2.node / name, app.node)
    before = balance("bank_b")
    loop = f"for _ in $(seq 5000); do [ ! -e stop ] || break; {TRANSFER}; done >>said"
    load = subprocess.Popen([*app.prefix, "bash", "-c", f"{AS_APP} {loop} & {loop}; wait"])

    def await_commits():
        wanted = balance("bank_b") + 20
        until(lambda: balance("bank_b") >= wanted)

    await_commits()
    m1.destroy()
    await_commits()
    for host in m2, m3:
        host.kill_programs()
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda host: host.setup("", None), (m2, m3)))
    await_commits()
    (app.home / "stop").touch()
    load.wait(120)
    until(lambda: sql("SELECT count(*) FROM pg_prepared_xacts") == "0")
    assert balance("bank_b") - before >= (app.home / "said").read_text().count("committed: ")
    for point, change in ("client.decided", 1), ("client.all_prepared", 0):
        wanted = balance("bank_b") + change
        app.run(f"{AS_APP} ASSENT_CRASH={point}=kill {TRANSFER} || exit $?", 137)
        until(lambda: sql("SELECT count(*) FROM pg_prepared_xacts") == "0")
        assert balance("bank_b") == wanted
    assert balance("bank_a") + balance("bank_b") == 2000000

    commands = re.findall(r"^  (txadmin (?:node|key) .*)", m2.setup("--group m2,m3,m4"), re.MULTILINE)
    assert len(commands) == 5
    for command in commands:
        m2.run(command + " --yes" * ("revoke" in command))
    m3.run("mv join first")
    assert "two voters" in m3.join(m2)
    assert "outdated" in m3.setup("--join first", 1)
    m4.join(m2)
    assert m4.voters() == [2, 3, 4]
    assert "former machine" not in m3.setup("--group m2,m3,m4") and "node1" not in m3.read("keys")


def test_a_wiped_machine_returns_under_its_name(three, new_hosts):
    m1, m2, _ = three
    form(*three)
    m2.destroy()
    m2, = new_hosts("m2")
    assert "a group may exist" in m2.setup(f"{GROUP} {BANKS}", 1)
    until(lambda: "m2 is down" in m1.setup(GROUP))
    assert "txadmin key revoke node2" in m2.join(m1, 1)
    m1.run("txadmin node remove 2; txadmin key revoke node2 --yes")
    assert "key revoke agent2" in m1.setup(GROUP)
    m2.join(m1)
    assert m2.voters() == [1, 3, 4]


def test_a_running_node_grows_to_three_and_five_and_keeps_its_address(new_hosts):
    m1, *others = new_hosts("m1", "m2", "m3", "m4", "m5")
    listen = f"tcp://{address_of('m1')}:9000"
    m1.setup(f"{BANKS} --listen {listen}")
    group = m1.ask(f"--coordinators {listen} status")["group"]
    m1.append("txagentd.conf", "resource.old = mariadb host=localhost user=agent\n")
    assert "--database 'old mariadb host=HOST'" in m1.setup(GROUP, 2)
    m1.run('sed -i /^resource.old/d "$node/txagentd.conf"')
    form(m1, *others[:2], arguments=GROUP)
    form(m1, *others, arguments="--group m1,m2,m3,m4,m5")
    assert others[3].voters() == [1, 2, 3, 4, 5] and others[3].ask("status")["group"] == group
    assert f'\nlisten = "{listen}"' in m1.read("txcoordd.conf") and listen in others[3].read("group.env")


def test_databases_spread_and_own_settings_stay(three, other_servers):
    m1, m2, m3 = three
    m1.append("named.sql", "one = SELECT 1\n")
    m1.append("txagentd.conf", "connections = 8\n")
    m2.append("txcoordd.conf", f"peer_listen = tcp://{address_of('m2')}:9002\n")
    m2.append("txagentd.conf", "\ufeffconnections = 4 # mine\r\n")
    form(*three)
    m2.run('sed -i "s/dbname=bank_a/& application_name=mine/" "$node/txagentd.conf"')
    password = m1.read("postgresql.pass").split(":")[-1].strip()
    m1.run('chmod 600 "$node/txagentd.conf"')
    m1.run('umask 077; printf %08192d 1 >"$node/redis.pass"')  # the longest password
    m1.run('txadmin resource add listed postgresql "host=db dbname=template1 user=app"')
    m1.append("txagentd.conf", f'serve = listed\nstatements = "{m1.node}/named.sql"\n'
              f"resource.inline = postgresql host=db dbname=postgres user=assent_agent password={password}\n")
    m1.setup(f"{GROUP} --applications app --database 'stock mariadb host=db dbname=stock' "
             "--database 'jobs redis host=db' --database 'bank_a postgresql application_name=new'")
    # The last two databases have not been prepared, so their tests fail.
    assert "Keeping this machine's own resource.bank_a" in m2.join(m1, 3)
    assert "listed, from this machine" in m3.join(m1, 3)
    assert [m1.agents(name) for name in ("stock", "jobs", "listed", "inline")] == [3] * 4
    own, copied = m2.read("txagentd.conf"), m3.read("txagentd.conf")
    assert "connections = 4 # mine" in own and "name=mine" in own
    assert 'connections = "8"' in copied and "name=new" in copied and "/m1/" not in copied
    assert m3.read("named.sql") == m1.read("named.sql") and f'"{m3.node}/named.sql"' in copied


def test_other_names_mean_the_same_machines(three):
    m1 = three[0]
    by_address = f"--group {address_of('m1')},m2,m3"
    m1.setup(f"{GROUP} {BANKS}")
    assert "was set up as m1" in m1.setup(by_address, 2)
    m1.run('sed -i /advertise/d "$node"/*.conf')
    form(*three, arguments=by_address)
    assert "node remove" not in m1.setup("--group " + ",".join(address_of(host.name) for host in three))
    assert len(m1.ask("key list")["keys"]) == 12


def test_names_with_only_ipv6(three):
    for number, host in enumerate(three, 1):
        names = host.home / "hosts"
        names.write_text(re.sub(r"10.77.0.(\d) ", r"fd00::\1 ", names.read_text()))
        host.run(f"ip address add fd00::{number}/64 dev eth0 nodad")
    form(*three)


def test_closed_ports_leave_no_two_voters_unannounced(three):
    m1, m2, m3 = three
    m1.setup(f"{GROUP} {BANKS}")
    m1.close_port(7401)
    assert "open these ports" in m2.join(m1, 1)
    m1.open_ports()
    m2.join(m1)
    for host, port in (m1, 7402), (m2, 7401), (m2, 7402), (m2, 7501):
        host.close_port(port)
        assert f"Open port {port} of {host.name}" in m3.join(m1, 1)
        host.open_ports()
    m3.close_port(7402)
    assert "port 7402 is open" in m3.join(m1, None, "--timeout 15s")
    assert m1.voters() == [1]
    m3.open_ports()
    m2.close_port(7402, address_of("m1"))
    until(lambda: "the group has two voters" in m3.join(m1, None, "--timeout 15s"))
    m1.run("txadmin node remove 3")
    m2.open_ports()
    m3.join(m1)
    assert m3.voters() == [1, 2, 3]


def test_an_agent_that_dies_during_the_join_is_reported(three):
    m1, m2, m3 = three
    m1.setup(f"{GROUP} {BANKS}")
    m2.join(m1)
    m3.close_port(7402)  # holds the join after it has started the agent
    with ThreadPoolExecutor() as pool:
        joining = pool.submit(m3.join, m1, 3)
        until(lambda: len(m1.ask("node list")["nodes"]) > 1)
        m3.run('kill -KILL "$(cat "$node/txagentd.pid")"')
        m3.open_ports()
        assert "this machine's agent does not answer" in joining.result()
    m3.join(m1)
    assert m3.agents("bank_a") == 3


def test_wrong_folders_and_directories_are_refused(three):
    m1, m2, m3 = three
    m1.setup(f"{GROUP} {BANKS}")
    m2.fetch(m1, "m3")
    assert "is for m3, but this machine is m2" in m2.setup("--join join", 2)
    for damage, message in [
        ("mv join/join.json file; ln -s ../file join/join.json", "it is a link"),
        ("truncate -s 100 join/join.json", "incomplete"),
        ("mkdir join/m2", "old copy"),
        ("chmod 755 join", "mode 0700"),
        ("sed -i 's|\"postgresql.pass\":|\"../outside\":|' join/join.json", "damaged"),
        ("sed -i 's|dbname=bank_a|& sslrootcert=/missing.crt|' join/join.json", "lacks /missing.crt"),
        ("mv join real; ln -s real join", "it is a link"),
    ]:
        m2.fetch(m1)
        m2.run(damage)
        assert message in m2.setup("--join join/", None)
        assert not list(m2.node.glob("*"))
    m3.setup(f"{BANKS} --print-sql")
    assert "belongs to another installation" in m3.join(m1, 1)
    m1.run('echo mine >target; ln -sf "$PWD/target" "$node/join/m2/join.json"')
    m1.setup(GROUP)
    assert m1.run('cat target; stat -c %a "$node/join/m2/join.json"') == "mine\n600\n"


def test_both_commands_go_on_after_a_kill_at_any_write(three):
    m1, m2, m3 = three

    def interrupt_until_done(host, arguments):
        """Kills each run after one write, or after more if the last run has only repeated earlier ones."""
        seen = set()
        writes = 1
        for runs in itertools.count():
            killer = f"strace -o /dev/null -e inject=/^rename:signal=KILL:when={writes + 1}"
            said = host.setup(f"{arguments} || echo status $?", under=killer)
            if "status 137" not in said:
                assert "status " not in said and runs > 10
                return
            state = host.run('cd "$node"; ls; cat *.conf keys | cksum')
            writes = writes + 1 if state in seen else 1
            seen.add(state)

    interrupt_until_done(m1, f"{GROUP} {BANKS}")
    m2.join(m1)
    m3.fetch(m1)
    interrupt_until_done(m3, "--join join")
    assert m3.voters() == [1, 2, 3] and len(m1.ask("key list")["keys"]) == 12
