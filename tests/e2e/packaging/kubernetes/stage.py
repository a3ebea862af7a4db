"""What the steps work with: the databases, the volumes, the application's pods and the release `assent`."""

import json
import pathlib
import tempfile
import time

import banks
from commands import create, eventually, get, kubectl, run
from diary import KINDS, Diary
from page import Page

IMAGE, APP_IMAGE, CHART = "localhost/assent", "localhost/transfer:test", "examples/kubernetes/assent"
RELEASE = "app.kubernetes.io/instance=assent"
COORDINATORS, AGENTS, FORM = (f"{RELEASE},app.kubernetes.io/component={name}"
                              for name in ("coordinator", "agent", "form"))
DAEMONS = f"{RELEASE},app.kubernetes.io/component in (coordinator,agent)"
SPARE_VOLUMES = 50


def txadmin(*arguments, node=1):
    return json.loads(kubectl("exec", f"assent-coordinator-{node}", "--", "txadmin", "--json", *arguments))


def upgrade(*arguments):
    run("helm", "upgrade", "assent", CHART, "--reset-then-reuse-values", *arguments)


def uids(objects):
    return {item["metadata"]["uid"] for item in objects.values()}


def is_ready(pod):
    conditions = {c["type"]: c["status"] for c in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


def volume(name, storage_class, path):
    path.mkdir(exist_ok=True)
    anywhere = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    return "PersistentVolume", name, {
        "storageClassName": storage_class, "capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"],
        "local": {"path": str(path)}, "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}}}


class Stage:
    def __init__(self, build):
        for archive in "assent.tar", "application.tar":
            run("ctr", "-n", "k8s.io", "images", "import", build / archive)
        kubectl("label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
        self.bank_a = banks.Postgresql("bank_a", "10.244.0.201", build / "log")
        self.bank_b = banks.Postgresql("bank_b", "10.244.0.202", build / "log")
        self.bank_m = banks.Mariadb("bank_m", "10.244.0.203", build / "log")
        self.page = Page(IMAGE=IMAGE, TAG="test", APP_IMAGE=APP_IMAGE, STORAGE_CLASS="local", CHART=CHART,
                         HOST_A=self.bank_a.address, HOST_B=self.bank_b.address,
                         APP_PASSWORD=banks.APP_PASSWORD, BACKUP="assent.backup")
        self.make_volumes()
        self.diary = Diary(self.desk / "diary")
        self.group = None  # its id
        self.nodes = 3
        self.held = None  # the pod whose branch in MariaDB is meant to stay prepared
        self.keys: dict[str, bool] = {}  # whether each is revoked, as a restore must bring them back
        self.is_working = False
        self.notes = []  # measurements to print

    def make_volumes(self):
        root = pathlib.Path(tempfile.mkdtemp())
        self.desk = root / "desk"  # the application's working directory
        create(*(volume(f"local-{n}", "local", root / str(n)) for n in range(SPARE_VOLUMES)),
               volume("desk", "desk", self.desk),
               ("PersistentVolumeClaim", "desk", {"storageClassName": "desk", "accessModes": ["ReadWriteOnce"],
                                                  "resources": {"requests": {"storage": "1Gi"}}}))
        (self.desk / "diary").touch()

    def start_application(self, name, *arguments):
        container = {
            "name": "application", "image": APP_IMAGE, "workingDir": "/desk",
            "command": ["python3", "/app/application.py", *arguments],
            "env": [{"name": "BANK_A", "value": self.bank_a.address},
                    {"name": "BANK_M", "value": self.bank_m.address}],
            "envFrom": [{"configMapRef": {"name": "assent-client"}}, {"secretRef": {"name": "bank-app"}}],
            "volumeMounts": [{"name": "key", "mountPath": "/etc/assent"},
                             {"name": "desk", "mountPath": "/desk"}],
            "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}}
        create(("Pod", name, {
            "restartPolicy": "Never", "containers": [container],
            "terminationGracePeriodSeconds": 1,  # As process 1 it ignores SIGTERM, so it ends by SIGKILL.
            "securityContext": {"runAsNonRoot": True, "runAsUser": 10001, "fsGroup": 10001,
                                "seccompProfile": {"type": "RuntimeDefault"}},
            "volumes": [{"name": "key", "secret": {"secretName": "assent-client", "defaultMode": 0o440}},
                        {"name": "desk", "persistentVolumeClaim": {"claimName": "desk"}}]}))

    def hold_transfer(self, name, moment):
        """Start a pod whose transfer stands still at this moment of its commit. Return the transfer's id."""
        self.start_application(name, "hold", moment)
        eventually(self.diary.expect, f"held/{name}", moment)
        assert self.bank_m.prepared()
        return f"held/{name}"

    def work(self):
        """Let the application work, and wait until both kinds of transfers commit."""
        since = time.time()
        (self.desk / "rest").unlink(missing_ok=True)
        self.is_working = True

        def both_commit():
            for kind in KINDS:
                assert len(self.diary.commit_times(kind, since)) >= 10, f"{kind} transfers don't commit"
        eventually(both_commit)

    def rest(self):
        if self.is_working:
            since = time.time()
            (self.desk / "rest").touch()
            for kind in KINDS:
                eventually(self.diary.expect, kind, "resting", since)
            self.is_working = False

    def check_group(self):
        """All pods are ready, and the coordinators are the members of the first group."""
        pods = get("pods", DAEMONS)
        assert len(pods) == self.nodes + 2 and all(map(is_ready, pods.values())), "not all pods are ready"
        nodes = [txadmin("status", node=node) for node in range(1, self.nodes + 1)]
        assert {status["group"] for status in nodes} == {self.group}
        voters = [n["node"] for n in nodes[0]["nodes"] if n["state"] == "up" and n["role"] != "catching up"]
        assert sorted(voters) == list(range(1, self.nodes + 1)), nodes[0]["nodes"]

    def settle(self):
        """Let the application rest until nothing is prepared. The databases must then agree with the diary."""
        def is_finished():
            prepared = self.bank_a.prepared(), self.bank_m.prepared()
            assert tuple(map(len, prepared)) == (0, 1 if self.held else 0), f"still prepared: {prepared}"
        self.rest()
        eventually(is_finished)
        in_m = self.bank_m.transfers() | ({f"held/{self.held}"} if self.held else set())
        differences = self.diary.differences(self.bank_a.transfers(), in_m)
        assert not differences, "\n".join(differences[:20])
