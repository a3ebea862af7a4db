"""txadmin setup --tls, and the settings of TLS that txadmin finds by itself."""
import json

from test_replace import REPLACE, NewHosts, reinstall, save
from test_setup_group import GROUP, folder_of, form

from hosts import BANKS, Host

EXEC = "txadmin exec --role app --on bank_a -c 'SELECT 1'"
LOCAL = "--coordinators tcp://127.0.0.1:7401"


def assert_needs_certificate(host: Host) -> None:
    """Without the daemons' settings beside its keys file, txadmin has no certificate to borrow."""
    host.run(f"txadmin {LOCAL} status; {EXEC}")
    host.run('cp "$node/keys" keys')
    assert "tls_cert" in host.run(f"""ASSENT_TLS=prefer ASSENT_TLS_CA="$node/ca.pem" txadmin {LOCAL} \
                                      --keys keys --identity "$node/ops.key" --timeout 2s status""", None)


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


def test_a_single_node_adopts_an_authority_and_txadmin_follows(new_hosts: NewHosts) -> None:
    m1, = new_hosts("m1")
    assert "write require or prefer" in m1.setup(f"{BANKS} --tls on", 2)
    assert "always uses TLS" in m1.setup(f"{BANKS} --tls off", 2)
    m1.setup(BANKS)
    assert "tls" not in m1.read("txcoordd.conf") + m1.read("txagentd.conf")
    certify(m1, m1)
    m1.setup("--tls prefer")
    assert "node 1 has tls = prefer" in m1.run("txadmin doctor")
    assert m1.ask('setup --directory "$node" --tls require') == {"ok": True, "tls": "require"}
    assert_needs_certificate(m1)

    m1.append("group.env", "export ASSENT_TLS=off\n")
    assert "group.env:1: ASSENT_TLS is off" in m1.run("txadmin status", 2)
    m1.run("""echo 'ASSENT_TLS="require' >"$node/group.env" """)
    assert "group.env" in m1.run("txadmin status", 2)


def test_setup_refuses_tls_off_in_a_file_and_replaces_it(new_hosts: NewHosts) -> None:
    m1, = new_hosts("m1")
    m1.setup(BANKS)
    m1.append("txagentd.conf", "tls = off\n")
    m1.run("txadmin status")
    assert "txagentd.conf: tls is off" in m1.setup("", 2)
    m1.run(f'ASSENT_TLS=off txadmin setup --directory "$node" --tls require; {EXEC}')
    assert "tls = off" not in m1.read("txagentd.conf")


def test_a_mode_that_would_stop_a_daemon_changes_nothing(new_hosts: NewHosts) -> None:
    m1, = new_hosts("m1")
    m1.setup(BANKS)
    m1.append("txagentd.conf", "tls_ca = /nowhere\n")
    assert "also set tls_cert and tls_key" in m1.setup("--tls require", 2)
    assert "require" not in m1.read("txcoordd.conf")
    m1.append("txcoordd.conf", "tls = requir\n")
    assert "txcoordd.conf" in m1.run("txadmin status", 2)


def test_a_folder_from_a_machine_without_tls_replaces_it(three: list[Host], new_hosts: NewHosts) -> None:
    """The folder gets what 0.12.0 saved for such a machine, whose tls_ca had no effect."""
    form(*three)
    folder = json.loads(save(three[1]))
    for file in "txcoordd.conf", "txagentd.conf":
        folder[file]["tls"] = "off"
        folder["own"][file]["tls_ca"] = {"value": "/nowhere"}
    m2 = reinstall(three[1], json.dumps(folder), new_hosts)
    assert "leaves out the folder's tls_ca" in m2.setup(REPLACE)
    assert "tls" not in m2.read("txcoordd.conf") + m2.read("txagentd.conf")
    m2.run(EXEC)


def test_a_machine_is_replaced_during_an_adoption(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, _ = three
    form(*three, arguments=f"{GROUP} {BANKS} --tls prefer")
    certify(m2, m1)
    m2.run("""sed -i '/^tls_cert/d; /^tls_key/d' "$node"/tx*d.conf""")
    m2 = reinstall(m2, save(m2), new_hosts)
    m2.setup(REPLACE)
    assert "tls_ca" in m2.read("txcoordd.conf")
    assert m2.read("group.env").endswith("\nASSENT_TLS=prefer\n")
    m2.run(EXEC)


def test_machines_save_their_own_certificates(three: list[Host], new_hosts: NewHosts) -> None:
    m1, m2, m3 = three
    for host in three:
        certify(host, m1)
    form(*three)
    assert ".pem" not in str(folder_of(m1, "m2"))
    assert_needs_certificate(m3)
    key = m2.read("key.pem")
    m2 = reinstall(m2, save(m2), new_hosts)
    m2.setup(REPLACE)
    assert m2.read("key.pem") == key
    assert_needs_certificate(m2)
