"""The files of examples/stunnel, as its README.md uses them."""
import itertools
import re
import shutil
import socket
import struct
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event

import pytest

from hosts import BANKS, HUB, TRANSFER, sql, until
from tunnels import (MACHINES, PLAIN, TUNNELED, Group, example_addresses, listeners, make_certificates, start,
                     start_tunnels, stop)

ETH_P_ALL = 3
ETH_P_IP = 0x800
SO_RCVBUFFORCE = 33
SYN = 2
TLS_HANDSHAKE = b"\x16\x03"
ONLY_TLS = {(17401, "tls"), (17402, "tls"), (17501, "tls")}


@contextmanager
def watch_network():
    """Yields a set that gets the port and protocol of each new connection between the hosts."""
    seen, ports, done = set(), {}, Event()

    def note(packet):
        if packet[9] != socket.IPPROTO_TCP or socket.inet_aton(HUB) in (packet[12:16], packet[16:20]):
            return
        segment = packet[(packet[0] & 15) * 4:]
        source, port, sequence, _, offset, flags = struct.unpack_from("!HHIIBB", segment)
        payload = segment[(offset >> 4) * 4:]
        if flags & 0x3f == SYN:
            ports[source, (sequence + 1) % 2**32] = port
        elif payload and ports.get((source, sequence)) == port:
            seen.add((port, "tls" if payload.startswith(TLS_HANDSHAKE) else "plain"))

    def read(tap):
        while not done.is_set():
            try:
                packet, (_, protocol, *_) = tap.recvfrom(128)
            except TimeoutError:
                continue
            if protocol == ETH_P_IP:
                note(packet)

    tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETH_P_ALL))
    with tap, ThreadPoolExecutor() as pool:
        tap.settimeout(0.1)
        tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 64 << 20)
        reading = pool.submit(read, tap)
        try:
            yield seen
        finally:
            done.set()
            reading.result()


def balances():
    return [int(sql("SELECT balance FROM accounts", bank)) for bank in ("bank_a", "bank_b")]


def transfer_both_ways(group):
    """Commits on the application's own connections, and through agents."""
    a, b = balances()
    group.run(TRANSFER)
    group.run("txadmin exec --on bank_a -c 'UPDATE accounts SET balance = balance - 1' "
              "--on bank_b -c 'UPDATE accounts SET balance = balance + 1'")
    until(lambda: balances() == [a - 2, b + 2])


def assert_only_tunnels_listen(nodes):
    for node in nodes:
        exposed = {address for address in listeners(node) if not address.startswith("127.")}
        assert exposed == {f"0.0.0.0:{port}" for port, _ in ONLY_TLS}


def test_only_tls_crosses_the_network(new_hosts):
    with watch_network() as seen:
        group = Group(new_hosts(*MACHINES), has_tls=True)
        transfer_both_ways(group)
        leader = group.leader()
        stop(leader, "txcoordd", "KILL")
        transfer_both_ways(group)
        group.start_coordinator(leader)
        group.await_nodes()
        assert_only_tunnels_listen(group.nodes)
        until(lambda: seen >= ONLY_TLS)
    assert seen == ONLY_TLS


def test_agents_recover_after_the_leaders_machine_is_lost(new_hosts):
    group = Group(new_hosts(*MACHINES), has_tls=True)
    a, b = balances()
    group.leader().destroy()
    group.run(f"ASSENT_CRASH=client.decided=kill {TRANSFER} || exit", status=137)
    until(lambda: balances() == [a - 1, b + 1])


def test_the_watch_notices_plain_connections(new_hosts):
    with watch_network() as seen:
        transfer_both_ways(Group(new_hosts(*MACHINES), has_tls=False))
        until(lambda: seen == {(7401, "plain"), (7402, "plain"), (7501, "plain")})


def test_a_group_from_setup_moves_into_the_tunnels(three, tmp_path):
    m1, m2, m3 = three
    m1.setup(f"--group m1,m2,m3 {BANKS}")
    m2.join(m1)
    m3.join(m1)
    certificates = make_certificates(tmp_path / "ca")
    for node in three:
        start_tunnels(node, certificates / node.name)
    both = f"ASSENT_COORDINATORS={PLAIN},{TUNNELED}"
    for name, node in itertools.product(["txcoordd", "txagentd"], three):
        others = re.sub(r"(?m)^((peer_)?(listen|advertise)|coordinators) =.*", "", node.read(f"{name}.conf"))
        (node.node / f"{name}.conf").write_text(others + example_addresses(node, name))
        stop(node, name)
        m1.run(f"{both} ASSENT_IDENTITY=$node/app.key {TRANSFER}")
        start(node, name, f'{name} --config "$node/{name}.conf"')
        m1.run(f"{both} txadmin node list --wait")
    for node in three:
        (node.node / "group.env").write_text(re.sub(r"tcp://[\w:/,]+", TUNNELED, node.read("group.env")))
    until(lambda: m2.agents("bank_a") == 3)
    m3.run("txadmin doctor")
    assert_only_tunnels_listen(three)


@pytest.fixture
def pair(new_hosts, tmp_path):
    """A coordinator without keys, so that only TLS can refuse its caller. "other" is a foreign CA."""
    make_certificates(tmp_path / "ours")
    make_certificates(tmp_path / "other")
    for name in MACHINES:
        shutil.copy(tmp_path / "ours/ca.crt", tmp_path / "other" / name)
    m1, app = new_hosts("m1", "app")
    start(m1, "txcoordd",
          "txcoordd --config /dev/null --insecure=true --data_dir data --advertise tcp://127.74.0.1:27401")
    until(lambda: "127.0.0.1:7401" in listeners(m1))
    return m1, app


@pytest.mark.parametrize("server, caller, log, reason", [
    ("ours/m1", "ours/app", None, None),
    ("ours/m1", "other/app", "incoming.log", "certificate verify failed"),
    ("other/m1", "ours/app", "outgoing.log", "certificate verify failed"),
    ("ours/m2", "ours/app", "outgoing.log", "Subject checks failed"),
])
def test_both_ends_check_certificates(pair, tmp_path, server, caller, log, reason):
    m1, app = pair
    start_tunnels(m1, tmp_path / server)
    start_tunnels(app, tmp_path / caller)
    status = "env -u ASSENT_KEYS ASSENT_INSECURE=1 ASSENT_COORDINATORS=tcp://127.74.0.1:27401 txadmin node list"
    if reason is None:
        app.run(status)
    else:
        app.run(f"! {status} --timeout 2s")
        until(lambda: reason in (m1 if log == "incoming.log" else app).read(log))


def test_each_port_demands_tls_1_3_and_a_certificate(pair, tmp_path):
    m1, app = pair
    start_tunnels(m1, tmp_path / "ours/m1")
    certificate = f"-cert {tmp_path}/ours/app/machine.crt -key {tmp_path}/ours/app/machine.key"
    for port, _ in ONLY_TLS:
        connect = f"openssl s_client -quiet -connect m1:{port}"
        assert "alert certificate required" in app.run(connect, status=1)
        assert "alert protocol version" in app.run(f"{connect} {certificate} -tls1_2", status=1)
