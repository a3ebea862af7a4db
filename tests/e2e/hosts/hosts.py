"""Test hosts: namespaces on one bridge, each with its own /etc/hosts and home."""
import json
import os
import shutil
import signal
import subprocess
import time
from pathlib import Path

NAMES = ["m1", "m2", "m3", "m4", "m5", "app"]
HUB = "10.77.0.254"  # the bridge, which has the databases
NODE = "it's #1"  # needs quoting in settings and in the shell
BANKS = ("--applications app --database 'bank_a postgresql host=db dbname=bank_a' "
         "--database 'bank_b postgresql host=db dbname=bank_b'")
TRANSFER = "transfer 'host=db user=app dbname=bank_a' 'host=db user=app dbname=bank_b' 1"


def shell(command, status=0, prefix=()):
    done = subprocess.run([*prefix, "bash", "-ec", command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=300)
    print(f"$ {command}\n{done.stdout}")
    assert status is None or done.returncode == status
    return done.stdout


def sql(statement, database="bank_a"):
    return subprocess.check_output(["psql", "-XqAt", "-h", HUB, "-U", "postgres", database, "-c", statement],
                                   text=True).strip()


def until(condition):
    end = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < end, "the condition never became true"
        time.sleep(0.1)


def address_of(name):
    return f"10.77.0.{NAMES.index(name) + 1}"


class Host:
    def __init__(self, name, folder):
        self.name = name
        self.home = folder / name
        self.node = self.home / NODE
        self.home.mkdir()
        # Debian maps a machine's own name to loopback.
        lines = [f"{'127.0.1.1' if other == name else address_of(other)} {other}\n" for other in NAMES]
        (self.home / "hosts").write_text("".join(lines) + f"127.0.0.1 localhost\n{HUB} db\n")
        self.holder = subprocess.Popen(["unshare", "--net", "--mount", "sh", "-c", "echo; exec sleep infinity"],
                                       stdout=subprocess.PIPE)
        with self.holder.stdout as output:
            output.readline()
        self.prefix = ["nsenter", f"--target={self.holder.pid}", "--net", "--mount",
                       "env", f"--chdir={self.home}", f"node={self.node}", f"ASSENT_KEYS={self.node}/keys"]
        shell(f"ip link add {name} up master hub type veth peer name eth0 netns {self.holder.pid} "
              f"address 02:00:00:00:00:0{NAMES.index(name) + 1}")
        self.run(f"mount --bind hosts /etc/hosts; ip link set lo up; ip link set eth0 up; "
                 f"ip address add {address_of(name)}/24 dev eth0")

    def run(self, command, status=0):
        return shell(command, status, self.prefix)

    def setup(self, arguments, status=0, under=""):
        return self.run(f'{under} txadmin setup --directory "$node" {arguments}', status)

    def fetch(self, inviter, name=None):
        shutil.rmtree(self.home / "join", ignore_errors=True)
        shutil.copytree(inviter.node / "join" / (name or self.name), self.home / "join")

    def join(self, inviter, status=0, arguments=""):
        self.fetch(inviter)
        return self.setup(f"--join join {arguments}", status)

    def ask(self, arguments):
        return json.loads(self.run(f"txadmin --json {arguments} 2>/dev/null"))

    def voters(self):
        return sorted(node["node"] for node in self.ask("node list")["nodes"] if node["role"] != "catching up")

    def agents(self, resource):
        found, = (r for r in self.ask("resources")["resources"] if r["resource"] == resource)
        return sum(agent["state"] == "serving" for agent in found["served_by"])

    def read(self, name):
        return (self.node / name).read_text()

    def append(self, name, text):
        self.node.mkdir(mode=0o700, exist_ok=True)
        with open(self.node / name, "a") as file:
            file.write(text)

    def close_port(self, port, source="0.0.0.0/0"):
        self.run("nft 'add table ip wall; add chain ip wall in { type filter hook input priority 0; }; "
                 f"add rule ip wall in iif eth0 ip saddr {source} tcp dport {port} drop'")

    def open_ports(self):
        self.run("nft delete table ip wall")

    def kill_programs(self):
        network = os.readlink(f"/proc/{self.holder.pid}/ns/net")

        def are_gone():
            count = 0
            for process in Path("/proc").glob("[0-9]*"):
                try:
                    if int(process.name) != self.holder.pid and os.readlink(process / "ns/net") == network:
                        os.kill(int(process.name), signal.SIGKILL)
                        count += 1
                except OSError:  # it has ended
                    pass
            return count == 0

        until(are_gone)

    def destroy(self):
        """Cuts the cable first, so that no peer sees a connection close."""
        if self.holder.poll() is None:
            shell(f"ip link delete {self.name}")
            self.kill_programs()
            self.holder.kill()
            self.holder.wait()
            for log in self.node.glob("*.log"):
                print(f"--- {log}\n{log.read_text()[-3000:]}")
            shutil.rmtree(self.home)
