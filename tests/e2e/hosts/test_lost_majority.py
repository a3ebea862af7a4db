"""Runs the manual's "Restore onto blank machines", in each host's own directory and without systemd."""
import json
import re
import shutil
from pathlib import Path

import pytest
from test_replace import NewHosts, give, lead, reinstall, save, status_of
from test_setup_group import AS_APP, balance, form

from hosts import TRANSFER, Host, sql, until

PAGES = [Path(__file__).parents[3] / "docs/operations" / name for name in ("backup.md", "lost-majority.md")]
BLANK = "Restore onto blank machines"
ADAPTATIONS = {
    "sudo ": "",
    "-o assent ": "",
    "10.0.0.": "10.77.0.",
    "'restore = /etc/assent/restore'": r'"restore = \"$node/restore\""',
    "/etc/assent": '"$node"',
    "/var/lib/assent": '"$node"/data',
    "txadmin setup": 'txadmin setup --directory "$node"',
    "resolve --all": "resolve --all --yes",
    "systemctl stop txcoordd":
        'pid=$(<"$node/txcoordd.pid"); kill $pid; while [ -e /proc/$pid/exe ]; do sleep 0.1; done',
}


def read_block(heading: str, index: int = 0) -> str:
    text = "".join(page.read_text() for page in PAGES)
    block: str = re.findall(r"```sh\n(.*?)```", text.split(f"# {heading}\n")[1], re.DOTALL)[index]
    for old, new in ADAPTATIONS.items():
        block = block.replace(old, new)
    return block


def count_prepared() -> int:
    return int(sql("SELECT count(*) FROM pg_prepared_xacts"))


def save_alone(host: Host) -> str:
    until(lambda: status_of(host)["role"] != "leader")
    name = f"join/{host.name}/join.json"
    complete = host.read(name)
    assert "keeps the earlier" in host.setup("--save --timeout 2s", 4)
    assert host.read(name) == complete
    shutil.rmtree(host.node / "join")
    answer = json.loads(host.setup("--save --timeout 2s --json 2>/dev/null", 3))
    assert answer["partial"] and not answer["ok"]
    return host.read(name)


def retire_survivor(host: Host, backup: bytes) -> bytes:
    """Returns the newest ledger."""
    (host.home / "assent.backup").write_bytes(backup)
    host.run(read_block("1. Get the newest ledger"))
    host.run(read_block("2. Stop all old nodes"))
    return (host.home / "salvaged.backup").read_bytes()


@pytest.mark.parametrize("lost", [2, 3])
def test_restore_onto_blank_machines(three: list[Host], new_hosts: NewHosts, lost: int) -> None:
    form(*three)
    app, = new_hosts("app")
    app.node.mkdir()
    for name in "keys", "group.env", "app.key":
        shutil.copy(three[0].node / name, app.node)
    folders = [save(host) for host in three]
    three[0].run(read_block("Take a backup"))
    backup = (three[0].home / "assent.backup").read_bytes()
    lead(three[2])  # so that its log is newer than the backup
    assert "committed" in app.run(f"{AS_APP} {TRANSFER}")
    sql("REVOKE app FROM assent_agent")  # keeps the old group from finishing the next transaction
    app.run(f"{AS_APP} ASSENT_CRASH=client.all_prepared {TRANSFER}", None)
    assert count_prepared() == 2

    # The survivor saves its folder only after the loss.
    m1, m2, m3 = (reinstall(host, folders[i], new_hosts) if i < lost else give(host, save_alone(host))
                  for i, host in enumerate(three))
    (m2.home / "assent.backup").write_bytes(retire_survivor(m3, backup) if lost == 2 else backup)
    sql("GRANT app TO assent_agent")
    m2.node.mkdir(mode=0o700)
    said = m2.run("set +e\n" + read_block(BLANK))
    assert "is a voter again" in said and "cannot work yet" not in said
    m2.run(read_block("4. Check keys and resources"))
    until(lambda: m2.agents("bank_a") == 4 - lost)
    resolve = read_block("Resolve the remaining transactions")
    until(lambda: "Nothing is left to an operator" in m2.run(resolve, None) and count_prepared() == 0)
    for host in m1, m3:
        said = host.run(read_block(BLANK, 1), None)
        assert "is a voter again" in said and "cannot work yet" not in said

    assert len(m2.voters()) == 3
    m2.run('txadmin forget --all --yes; txadmin doctor; txcoordd --check --config "$node/txcoordd.conf"')
    m2.run(read_block("Take a backup"))
    before = balance("bank_b")
    for host in m1, m2, m3:  # the restored node leads for a second time
        lead(host)
        assert "committed" in app.run(f"{AS_APP} {TRANSFER}")
    assert balance("bank_b") == before + 3 and balance("bank_a") + balance("bank_b") == 2000000
