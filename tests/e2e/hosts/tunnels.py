"""Three nodes and an application's machine, with plain addresses or with the files of examples/stunnel."""
import json
import re
from pathlib import Path

from hosts import address_of, shell, sql, until

EXAMPLE = Path(__file__).resolve().parents[3] / "examples/stunnel"
MACHINES = ["m1", "m2", "m3", "app"]
PLAIN = ",".join(f"tcp://{address_of(name)}:7401" for name in MACHINES[:3])
TUNNELED = re.search("^coordinators = (.*)", (EXAMPLE / "txagentd.conf").read_text(), re.M)[1]


def listeners(host):
    return {line.split()[3] for line in host.run("ss -Hltn").splitlines()}


def start(host, name, command):
    host.run(f'mkdir -p "$node"; {command} >>"$node/{name}.log" 2>&1 & echo $! >"$node/{name}.pid"')


def stop(host, name, signal="TERM"):
    pid = int(host.read(f"{name}.pid"))
    shell(f"kill -{signal} {pid}")
    until(lambda: not Path(f"/proc/{pid}/exe").exists())


def make_certificates(folder):
    shell(f"mkdir -p {folder}; cd {folder}; '{EXAMPLE}/make-certificates' {' '.join(MACHINES)}")
    return folder


def start_tunnels(host, certificates):
    host.run(f"mount -t tmpfs none /etc/stunnel; cp -r {certificates} /etc/stunnel/assent; "
             f"cp '{EXAMPLE}'/incoming.conf '{EXAMPLE}'/outgoing.conf /etc/stunnel/assent")
    command = re.search("^ExecStart=(.*)", (EXAMPLE / "assent-tls@.service").read_text(), re.M)[1]
    for name in ["outgoing"] if host.name == "app" else ["outgoing", "incoming"]:
        start(host, name, command.replace("%i", name))
        addresses = set(re.findall("^accept = (.*)", (EXAMPLE / f"{name}.conf").read_text(), re.M))
        until(lambda: addresses <= listeners(host))


def example_addresses(node, daemon):
    text = (EXAMPLE / f"{daemon}.conf").read_text()
    return text.replace("advertise = tcp://127.74.0.1", f"advertise = tcp://127.74.0.{node.name[1]}")


class Group:
    def __init__(self, hosts, has_tls):
        self.hosts = hosts
        *self.nodes, self.app = hosts
        self.coordinators = TUNNELED if has_tls else PLAIN
        # End the sessions of destroyed hosts, which would fill the server.
        sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname LIKE 'bank_%'", "postgres")
        self.make_keys()
        if has_tls:
            certificates = make_certificates(self.app.home / "ca")
            for host in hosts:
                start_tunnels(host, certificates / host.name)
        for node in self.nodes:
            self.start_coordinator(node)
        self.run(f"txadmin node form --create {self.coordinators}", key="operator")
        for node in self.nodes:
            self.start_agent(node)
        self.await_agents()

    def make_keys(self):
        lines = ""
        for host in self.hosts:
            for role in ["client", "operator"] if host is self.app else ["coordinator", "agent"]:
                key = host.run(f"txadmin keygen {role}.key 2>/dev/null").strip()
                lines += f"{host.name}-{role} {role} {key} {'*' if role == 'agent' else ''}\n"
        for host in self.hosts:
            host.append("keys", lines)

    def start_daemon(self, node, name, addresses, options):
        if self.coordinators == TUNNELED:
            addresses = example_addresses(node, name)
        (node.home / f"{name}.conf").write_text(addresses)
        start(node, name, f'{name} --config {name}.conf --keys "$node/keys" {options}')

    def start_coordinator(self, node):
        url = f"tcp://{address_of(node.name)}"
        self.start_daemon(node, "txcoordd", f"listen = {url}:7401\npeer_listen = {url}:7402\n",
                          f"--identity coordinator.key --node_id {node.name[1]} --data_dir data")

    def start_agent(self, node):
        banks = " ".join(f"--resource.{x} 'postgresql host=db user=postgres dbname={x}'"
                         for x in ("bank_a", "bank_b"))
        self.start_daemon(node, "txagentd",
                          f"listen = tcp://{address_of(node.name)}:7501\ncoordinators = {PLAIN}\n",
                          f"--identity agent.key --name {node.name} {banks}")

    def run(self, command, key="client", status=0):
        variables = f"ASSENT_COORDINATORS={self.coordinators} ASSENT_IDENTITY={key}.key"
        return self.app.run(f"export {variables}; {command}", status)

    def ask(self, verb):
        return json.loads(self.run(f"txadmin --json {verb} 2>/dev/null", key="operator"))

    def await_nodes(self):
        self.run("txadmin node list --wait", key="operator")

    def await_agents(self):
        until(lambda: 6 == sum(agent["state"] == "serving" for resource in self.ask("resources")["resources"]
                               for agent in resource["served_by"]))

    def leader(self):
        number, = (node["node"] for node in self.ask("node list")["nodes"] if node["role"] == "leader")
        return self.nodes[number - 1]
