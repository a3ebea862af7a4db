"""txadmin setup --tls, and the settings of TLS that txadmin finds by itself."""
import json

from test_replace import REPLACE, NewHosts, load, reinstall, save
from test_setup_group import GROUP, folder_of, form

from hosts import BANKS, Host

EXEC = "txadmin exec --role app --on bank_a -c 'SELECT 1'"
LOCAL = "--coordinators tcp://127.0.0.1:7401"


def assert_requires_tls(host: Host) -> None:
    assert 'tls = "require"' in host.read("txagentd.conf")
    host.run(f"txadmin {LOCAL} status; {EXEC}")
    assert "it requires TLS" in host.run(f"ASSENT_TLS=off txadmin {LOCAL} status", None)


def move(hosts: list[Host], mode: str) -> None:
    for host in hosts:
        host.setup(f"--tls {mode}")
        host.run("txadmin node list --wait")


def certify(host: Host, issuer: Host) -> None:
    """Gives both daemons a certificate of the issuer's authority."""
    request = "openssl req -x509 -newkey ed25519 -nodes"
    issuer.run(f"test -e ca.crt || {request} -subj /CN=authority -keyout ca.key -out ca.crt")
    settings = "".join(f'tls_{kind} = "{host.node}/{kind}.pem"\n' for kind in ("ca", "cert", "key"))
    for daemon in "txcoordd", "txagentd":
        host.append(f"{daemon}.conf", settings)
    host.run(f"""cp {issuer.home}/ca.crt "$node/ca.pem"
                 {request} -subj /CN={host.name} -CA {issuer.home}/ca.crt -CAkey {issuer.home}/ca.key \\
                     -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:{host.name},IP:127.0.0.1 \\
                     -keyout "$node/key.pem" -out "$node/cert.pem" """)


def test_a_single_node_changes_its_mode_and_txadmin_follows(new_hosts: NewHosts) -> None:
    m1, = new_hosts("m1")
    assert "--tls takes off, prefer or require" in m1.setup(f"{BANKS} --tls on", 2)
    m1.setup(f"{BANKS} --tls require")
    assert_requires_tls(m1)
    m1.run('ASSENT_TLS=require txadmin setup --directory "$node" --tls off; ASSENT_TLS=off txadmin status')
    assert "tls" not in m1.read("txcoordd.conf") + m1.read("txagentd.conf")
    assert m1.ask('setup --directory "$node" --tls require') == {"ok": True, "tls": "require"}
    assert_requires_tls(m1)

    m1.append("group.env", "export ASSENT_TLS=off\n")
    assert "it requires TLS" in m1.run("txadmin status", None)
    m1.run("ASSENT_TLS=require txadmin status")
    m1.append("group.env", 'ASSENT_TLS="require\n')
    assert "group.env" in m1.run("txadmin status", 2)


def test_a_mode_that_would_stop_a_daemon_changes_nothing(new_hosts: NewHosts) -> None:
    m1, = new_hosts("m1")
    m1.setup(BANKS)
    m1.append("txagentd.conf", "tls_ca = /nowhere\n")
    assert "also set tls_cert and tls_key" in m1.setup("--tls require", 2)
    assert "require" not in m1.read("txcoordd.conf")
    m1.append("txcoordd.conf", "tls = requir\n")
    assert "txcoordd.conf" in m1.run("txadmin status", 2)


def test_a_group_moves_under_load_and_an_older_folder_replaces_a_machine(three: list[Host],
                                                                         new_hosts: NewHosts) -> None:
    m1, m2, _ = three
    form(*three)
    folder = save(m2)
    assert json.loads(folder)["version"] == 2
    assert "First run setup --tls prefer on every machine" in m1.setup("--tls require", 1)
    move(three, "prefer")
    app, = new_hosts("app")
    with load(app, m1):
        move(three, "require")
    m2 = reinstall(m2, folder, new_hosts)
    assert "Setting tls = require" in m2.setup(REPLACE)
    assert m2.read("group.env").endswith("\nASSENT_TLS=require\n")
    assert_requires_tls(m2)


def test_joined_machines_inherit_the_mode_and_save_their_own_certificates(three: list[Host],
                                                                          new_hosts: NewHosts) -> None:
    m1, m2, m3 = three
    for host in three:
        certify(host, m1)
    form(*three, arguments=f"{GROUP} {BANKS} --tls require")
    invitation = folder_of(m1, "m2")
    assert invitation["version"] == 3 and ".pem" not in str(invitation)
    assert_requires_tls(m3)
    key = m2.read("key.pem")
    m2 = reinstall(m2, save(m2), new_hosts)
    m2.setup(REPLACE)
    assert m2.read("key.pem") == key
    assert_requires_tls(m2)


def test_a_repeated_join_takes_the_mode_of_a_newer_folder(three: list[Host]) -> None:
    m1, m2, _ = three
    m1.setup(f"{GROUP} {BANKS}")
    m2.fetch(m1)
    move([m1], "prefer")
    move([m1], "require")
    assert "it requires TLS" in m2.setup("--join join --timeout 3s", None)
    m1.setup(GROUP)
    m2.join(m1)
    assert_requires_tls(m2)


def test_a_group_without_tls_replaces_a_machine_whose_policy_forbids_tls_1_3(three: list[Host],
                                                                             new_hosts: NewHosts) -> None:
    form(*three)
    m2 = reinstall(three[1], save(three[1]), new_hosts)
    (m2.home / "policy").write_text("[overrides]\ndisabled-version = tls1.3\n")
    m2.setup(REPLACE, under=f"GNUTLS_SYSTEM_PRIORITY_FILE={m2.home}/policy")
    m2.run(EXEC)
