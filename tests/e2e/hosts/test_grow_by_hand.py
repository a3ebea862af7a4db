"""Grows a single node with the manual's "Prepare a node", in each host's own directory and without systemd."""
import re
from pathlib import Path

from hosts import BANKS, TRANSFER, until

PAGE = Path(__file__).parents[3] / "docs/operations/install.md"
STAND_INS = """
    sudo() { "$@"; }
    chown() { test -f "$2"; }
    ssh() (cd ../m${1#node}; "${@:2}")
    systemctl() {
        for daemon in $(grep -o 'tx[a-z]*' <<<"$*"); do
            flags="--keys etc/keys"
            [ $daemon = txagentd ] || flags+=" --data_dir etc/data"
            $daemon --config etc/$daemon.conf $flags >>etc/$daemon.log 2>&1 &
        done
    }
"""
OPEN_NODE = """
sudo sed -i -E '/^(listen|advertise|peer_listen|coordinators) *=/d' \
    /etc/assent/txcoordd.conf /etc/assent/txagentd.conf
sudo tee -a /etc/assent/txcoordd.conf <<EOF
listen = tcp://*:7401
advertise = tcp://10.0.0.1:7401
peer_listen = tcp://10.0.0.1:7402
EOF
sudo tee -a /etc/assent/txagentd.conf <<EOF
listen = tcp://*:7501
advertise = tcp://10.0.0.1:7501
coordinators = tcp://10.0.0.1:7401,tcp://10.0.0.2:7401,tcp://10.0.0.3:7401
EOF
sudo systemctl restart txcoordd txagentd
"""
FORM = """
for host in node2 node3; do
    txadmin key add $host coordinator $(ssh $host sudo txadmin key show /etc/assent/$host.key)
done
export ASSENT_COORDINATORS=tcp://10.0.0.1:7401,tcp://10.0.0.2:7401,tcp://10.0.0.3:7401
txadmin node form $ASSENT_COORDINATORS
"""


def adapt(commands):
    return STAND_INS + commands.replace("/etc/assent", "etc").replace("10.0.0.", "10.77.0.")


def read_blocks(heading):
    section = PAGE.read_text().split(f"### {heading}\n")[1].split("\n##")[0]
    return [adapt(block) for block in re.findall(r"```sh\n(.*?)```", section, re.DOTALL)]


def test_a_node_from_setup_grows_by_hand(three):
    m1, m2, m3 = three
    prepare, start = read_blocks("Prepare a node")
    for host in three:
        host.run('mkdir -m 700 "$node"; ln -s "$node" etc')
    m1.setup(BANKS)
    m1.kill_programs()
    m1.run(adapt(OPEN_NODE))
    for number, host in (2, m2), (3, m3):
        said = host.run(prepare.replace("N=2", f"N={number}"))
        m1.append("keys", re.findall(rf"node{number} +coordinator +\S+", said)[0] + "\n")
    for host in m2, m3:
        host.append("keys", m1.read("keys"))
        host.run(start)
    m1.run(adapt(FORM))
    assert m1.voters() == [1, 2, 3]
    m1.run("txadmin node transfer 2")
    until(lambda: m1.agents("bank_a") == 1)
    assert "committed" in m1.run(f"ASSENT_IDENTITY=etc/app.key {TRANSFER}")

    # The agent serves other machines, even without its own coordinator.
    m1.kill_programs()
    m1.run(STAND_INS + "systemctl start txagentd")
    remote = "txadmin --identity ../m1/etc/app.key --coordinators tcp://m3:7401 exec --on bank_a -c 'SELECT 1'"
    until(lambda: "it works" in m2.run(f"{remote} && echo it works", None))
