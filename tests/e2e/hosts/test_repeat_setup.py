"""Setup on the later days of a group: clones, changed passwords and edited files."""
import re
import shutil

from hosts import BANKS, TRANSFER, address_of, sql
from test_setup_group import GROUP, form


def test_short_repeated_join_restarts_only_after_a_change(three):
    m1, m2, _ = three
    form(*three)
    pid = m2.read("txagentd.pid")
    m2.setup("--join join")
    assert m2.read("txagentd.pid") == pid
    m2.run('echo "one = SELECT 1" >named.sql; sed -i "1i # Ask the DBAs first." "$node/keys"')
    m2.append("txagentd.conf", f"statements = {m2.home}/named.sql\n")
    for _ in range(2):
        m2.setup("--join join")
        assert m2.read("txagentd.pid") != pid
        pid = m2.read("txagentd.pid")
        m2.run('echo "two = SELECT 2" >named.sql')
    m2.run('sed -i /^data_dir/d "$node/txcoordd.conf"')
    m2.append("txcoordd.conf", f"data_dir = {m2.home}/overridden\n")  # as if the node ran with --data_dir
    m2.setup("--join join")
    assert "still has its data" in m2.setup("--join join --replace", 1)
    m2.setup(GROUP)
    assert "'" not in m1.read("group.env")
    assert "committed" in m1.run(f'env $(cat "$node/group.env") ASSENT_IDENTITY="$node/app.key" {TRANSFER}')


def test_a_clone_is_refused(three, new_hosts):
    m1, m2, m3 = three
    form(*three)
    m4, = new_hosts("m4")
    shutil.copytree(m2.node, m4.node)
    m4.run('sed -i "s|/m2/|/m4/|" "$node"/*.conf')
    refusal = "m2 and m4 are copies of one machine"
    for _ in range(2):
        assert refusal in m4.setup("--group m1,m2,m4", 1)
        assert refusal in m4.setup("--group m1,m3,m4", 1)
        m4.run('sed -i s/m2:/m4:/ "$node"/*.conf')
    m4.run('''setsid -f txcoordd --config "$node/txcoordd.conf" >clone.log 2>&1
              txadmin --coordinators tcp://m4:7401 --timeout 60s status >/dev/null || true''')
    assert refusal in m1.setup("--group m1,m2,m4", 1)
    # A former name is harmless if another node runs there, but not if a copy does.
    for host, status in (m2, 1), (m3, 0):
        keys = host.read("keys")
        (host.node / "keys").write_text(re.sub(rf"(# machine \d) {host.name}(.*\n)", r"\1 m4\2\g<0>", keys))
        assert ("are copies" in host.setup(GROUP, status)) == bool(status)
        (host.node / "keys").write_text(keys)
    m2.kill_programs()
    assert refusal in m3.setup("--group m2,m3,m4", 1)
    assert not (m1.node / "join/m4").exists() and not (m3.node / "join/m4").exists()


def test_a_renamed_member_is_no_clone(three):
    _, m2, m3 = three
    form(*three)
    keys = m2.read("keys")
    for arguments in "--join join", GROUP:
        for former_name in "m3", address_of("m3"):  # another node has it now, with or without being listed
            (m2.node / "keys").write_text(keys.replace("# machine 2 m2", f"# machine 2 {former_name}"))
            assert "# machine 2 m2" not in m2.read("keys")
            m2.setup(arguments)
    assert m3.voters() == [1, 2, 3]


def test_a_lagging_member_does_not_spread_its_old_passwords(three, other_servers):
    m1, m2, m3 = three
    files = "postgresql.pass", "mariadb.pass", "redis.pass"
    others = "--database 'stock mariadb host=db dbname=stock' --database 'jobs redis host=db'"
    form(*three, arguments=f"{GROUP} {BANKS} {others}")

    def write(password):
        for name in files:
            (m1.node / name).write_text("*:*:*:*:" * (name == files[0]) + password + "\n")

    def rotate(password):
        sql(f"ALTER ROLE assent_agent PASSWORD '{password}'")
        m1.run(f"""mariadb --no-defaults -h db -u root -e "ALTER USER assent_agent IDENTIFIED BY '{password}'"
                   redis-cli -h db ACL SETUSER assent_agent resetpass '>{password}'""")
        write(password)
        m1.setup(GROUP, None)
        assert "cannot test" not in m2.join(m1, None)
        assert all(password in m2.read(name) for name in files)

    rotate("Second")
    m3.setup(GROUP, None)
    said = m2.join(m3, None)
    assert all(f"keeping {name}" in said and "Second" in m2.read(name) for name in files)
    rotate("Third")
    sql("ALTER ROLE assent_agent NOLOGIN")
    write("Fourth")
    m1.setup(GROUP, None)
    assert "cannot test the folder's postgresql.pass" in m2.join(m1, None)
    assert "Fourth" in m2.read(files[0])
