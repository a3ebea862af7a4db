"""What the Helm chart renders and refuses. `make test-chart` runs this; it needs no cluster."""

import base64
import functools
import json
import os
import re
import shutil
import subprocess
import tarfile
import tempfile
from pathlib import Path

import pytest
import yaml

from fake_api import cluster

ROOT = Path(__file__).parents[4]
CHART = ROOT / "examples/kubernetes/assent"
BUILD = Path(os.environ["ASSENT_BUILD"])
HELM = os.environ["HELM"]
VERSION = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]

BANK = {"kind": "postgresql", "settings": "host=/nowhere dbname=bank",
        "passwordSecret": {"name": "bank", "key": "password"}}
BASIC = {"databases": {"bank_a": BANK}}
NODES = {"requiredDuringSchedulingIgnoredDuringExecution": {
    "nodeSelectorTerms": [{"matchExpressions": [{"key": "disk", "operator": "Exists"}]}]}}
FULL = {
    "databases": {"bank_a": BANK, "b": {**BANK, "kind": "mariadb", "settings": "unix_socket=/nowhere user=a"},
                  "jobs": {**BANK, "kind": "redis", "settings": "redis://a@127.0.0.1:6379/2"}},
    "coordinators": {"replicas": 5, "spread": {"nodes": "required", "zones": "required"},
                     "settings": {"max_transactions": 2000000, "restore_partial": False}},
    "agents": {"settings": {"stop_timeout": "1min"}, "files": [{"configMap": {"name": "ca"}}]},
    "http": {"tlsSecret": "tls"}, "tls": "prefer",
    "monitoring": {"labels": {"release": "prometheus"}, "rules": {"enabled": True},
                   "serviceMonitor": {"enabled": True, "tlsConfig": {"serverName": "assent"}}},
    "networkPolicy": {"enabled": True, "monitoring": [{"namespaceSelector": {}}]},
    "imagePullSecrets": [{"name": "registry"}], "nodeSelector": {"pool": "db"}, "podAnnotations": {"a": "b"},
    "tolerations": [{"operator": "Exists"}], "priorityClassName": "1", "serviceAccountName": "2",
    "affinity": {"nodeAffinity": NODES},
    "podLabels": {"team": "007", "app.kubernetes.io/component": "mine"},
    "image": {"tag": "ignored", "digest": "sha256:" + "a" * 64},
}
RESTORE = {**BASIC, "restore": {"existingSecret": "backup"}}
VALUE_SETS = pytest.mark.parametrize("values", [{}, FULL, RESTORE], ids=["defaults", "full", "restore"])


@functools.cache
def helm(values, *arguments, chart=CHART):
    # Without a kubeconfig, nothing can reach the user's cluster.
    with tempfile.TemporaryDirectory() as home:
        return subprocess.run([HELM, *arguments, chart, "--values=-"], input=values, text=True,
                              capture_output=True, env={"HOME": home, "KUBECONFIG": os.devnull})


def template(values, *flags, release="assent", chart=CHART):
    return helm(json.dumps(values), "template", release, "--namespace=shop", *flags, chart=chart)


def objects(result):
    assert result.returncode == 0, result.stderr
    return [o for o in yaml.load_all(result.stdout, yaml.CSafeLoader) if o]


def render(values, *flags, **options):
    return objects(template(values, *flags, **options))


def refusal(result):
    assert result.returncode != 0
    return result.stdout + result.stderr


def one(rendered, kind):
    (found,) = [o for o in rendered if o["kind"] == kind]
    return found


def pod_of(o):
    return o if o["kind"] == "Pod" else o.get("spec", {}).get("template")


def container(rendered, kind):
    """Returns the container that runs first."""
    spec = pod_of(one(rendered, kind))["spec"]
    (found,) = spec.get("initContainers", spec["containers"])
    return found


def expand(argument, variables):
    """Does to an argument what the kubelet does."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda m: variables.get(m[1], m[0]) if m[1] else "$", argument)


def creates_group(rendered):
    return "--create" in container(rendered, "Job")["args"]


@functools.cache
def secrets():
    """The files in each Secret of `txadmin keygen`."""
    output = subprocess.check_output([BUILD / "txadmin", "keygen", "--kubernetes", "assent"])
    found = {}
    for document in yaml.load_all(output, yaml.CSafeLoader):
        for secret in document.get("items", [document]):
            files = {key: base64.b64decode(data).decode() for key, data in secret.get("data", {}).items()}
            found[secret["metadata"]["name"]] = {**files, **secret.get("stringData", {})}
    return found


# Conventions and security


@VALUE_SETS
def test_lint(values):
    result = helm(json.dumps(values), "lint", "--strict")
    assert result.returncode == 0, result.stdout


def test_version_is_the_products():
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    version = subprocess.check_output([BUILD / "txadmin", "--version"], text=True).split()[-1]
    assert chart["version"] == chart["appVersion"] == version


@VALUE_SETS
def test_pods_are_restricted(values):
    pods = [pod_of(o)["spec"] for o in render(values) if pod_of(o)]
    assert len(pods) >= 3
    for pod in pods:
        assert pod["automountServiceAccountToken"] is False
        assert pod["securityContext"]["runAsNonRoot"]
        assert pod["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
        for c in pod["containers"]:
            assert c["securityContext"] == {"allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True,
                                            "capabilities": {"drop": ["ALL"]}}
            mounts = {m["name"] for m in c["volumeMounts"]}
            assert mounts - {"data", "backups"} == {v["name"] for v in pod["volumes"]}


def test_chart_makes_no_secret_and_nothing_random():
    result = template(FULL)
    assert "Secret" not in {o["kind"] for o in objects(result)}
    assert "httpHeaders" not in result.stdout and "secretKeyRef" not in result.stdout
    helm.cache_clear()
    assert template(FULL).stdout == result.stdout


def test_agents_do_not_get_the_stronger_keys():
    volumes = json.dumps(pod_of(one(render(FULL), "Deployment"))["spec"]["volumes"])
    assert set(re.findall(r"assent-\w+", volumes)) == {"assent-agent", "assent-http"}


def test_selectors_find_only_their_own_pods():
    rendered = render(FULL, release="pay")
    pods = [pod_of(o)["metadata"]["labels"] for o in rendered if pod_of(o)]
    for o in rendered:
        assert o["metadata"]["name"].startswith("pay-assent-") and o["metadata"]["namespace"] == "shop"
        assert o["metadata"]["labels"]["app.kubernetes.io/managed-by"] == "Helm"
        if o["kind"] in ("Service", "StatefulSet", "Deployment", "PodDisruptionBudget", "NetworkPolicy"):
            selector = o["spec"].get("selector") or o["spec"]["podSelector"]
            wanted = selector.get("matchLabels", selector).items()
            selected = [p["app.kubernetes.io/component"] for p in pods if wanted <= p.items()]
            assert selected == [o["metadata"]["name"].removeprefix("pay-assent-")]


def test_common_values_reach_every_pod():
    pods = [pod_of(o) for o in render(FULL) if pod_of(o)]
    assert len(pods) == 4
    for pod in pods:
        assert pod["metadata"]["labels"]["team"] == "007"
        assert pod["spec"]["priorityClassName"] == "1"
        assert pod["spec"]["serviceAccountName"] == "2"
        assert pod["spec"]["affinity"]["nodeAffinity"] == NODES
        assert pod["spec"]["containers"][0]["image"] == "localhost/assent@" + FULL["image"]["digest"]


@pytest.mark.parametrize("release", ["pay", "pay-on"])
def test_name_override(release):
    for o in render({**BASIC, "nameOverride": "on"}, release=release):
        assert o["metadata"]["name"].rpartition("-")[0] == "pay-on"
        assert o["metadata"]["labels"]["app.kubernetes.io/name"] == "on"


def test_the_test_pod_keeps_its_log_until_the_next_test():
    assert one(render(FULL), "Pod")["metadata"]["annotations"] == {
        "helm.sh/hook": "test", "helm.sh/hook-delete-policy": "before-hook-creation", "a": "b"}


def test_the_package_has_the_chart_and_no_stray_file(tmp_path):
    copy = shutil.copytree(CHART, tmp_path / "assent")
    for name in "values.yaml~", "client.key", "assent.backup", "assent-0.1.0.tgz":
        (copy / name).touch()
    subprocess.run([HELM, "package", copy], cwd=tmp_path, env={"HOME": tmp_path}, check=True)
    with tarfile.open(next(tmp_path.glob("*.tgz"))) as package:
        assert set(package.getnames()) == {str(f.relative_to(CHART.parent))
                                           for f in CHART.rglob("*") if f.is_file()}
        assert b"docs/operations/kubernetes.md" in package.extractfile("assent/README.md").read()


def test_empty_lists_of_peers_admit_nobody():
    rendered = render({**BASIC, "networkPolicy": {"enabled": True, "clients": []}})
    rules = [rule for o in rendered if o["kind"] == "NetworkPolicy" for rule in o["spec"]["ingress"]]
    assert sorted(rule["ports"][0]["port"] for rule in rules) == ["assent", "assent", "peer"]
    for rule in rules:
        (peer,) = rule["from"]
        assert peer["podSelector"]["matchLabels"]["app.kubernetes.io/instance"] == "assent"


@pytest.mark.parametrize("values, rule, zones", [
    (BASIC, "preferredDuringSchedulingIgnoredDuringExecution", "ScheduleAnyway"),
    (FULL, "requiredDuringSchedulingIgnoredDuringExecution", "DoNotSchedule"),
])
def test_spreading(values, rule, zones):
    pod = pod_of(one(render(values), "StatefulSet"))["spec"]
    assert list(pod["affinity"]["podAntiAffinity"]) == [rule]
    assert pod["topologySpreadConstraints"][0]["whenUnsatisfiable"] == zones


def test_the_users_anti_affinity_adds_to_the_spreading() -> None:
    required, term = "requiredDuringSchedulingIgnoredDuringExecution", {"topologyKey": "rack"}
    rendered = render({**FULL, "affinity": {"podAntiAffinity": {required: [term]}}})
    for kind in "StatefulSet", "Deployment", "Job":
        own, both = (pod_of(one(r, kind))["spec"]["affinity"].get("podAntiAffinity", {})
                     for r in (render(FULL), rendered))
        assert both == {**own, required: [term, *own.get(required, [])]}


def test_each_daemon_gets_its_own_variables() -> None:
    zone = {"name": "TZ", "value": "007"}
    password = {"name": "PGPASSWORD", "valueFrom": {"secretKeyRef": {"name": "bank", "key": "password"}}}
    rendered = render({**BASIC, "coordinators": {"env": [zone]}, "agents": {"env": [password]}})
    for kind, added in ("StatefulSet", [zone]), ("Deployment", [password]), ("Job", []):
        assert container(rendered, kind)["env"] == container(render(BASIC), kind)["env"] + added


@pytest.mark.parametrize("values, http", [(BASIC, "http"), (FULL, "https")])
def test_ports_name_their_protocol(values: dict, http: str) -> None:
    ports = [port for o in render(values) if o["kind"] == "Service" for port in o["spec"]["ports"]]
    assert {(p["name"], p["appProtocol"]) for p in ports} == {
        ("assent", "tcp"), ("peer", "tcp"), ("http", http)}


@pytest.mark.parametrize("release", ["0.3.0", "0.4.0"])
def test_the_values_of_a_release_are_enough(tmp_path: Path, release: str) -> None:
    """`helm upgrade --reuse-values` uses the old chart's defaults in place of the new ones."""
    copy = shutil.copytree(CHART, tmp_path / "assent")
    shutil.copy(Path(__file__).with_name(f"values-{release}.json"), copy / "values.yaml")
    assert render(BASIC, "--is-upgrade", chart=copy) == render(BASIC, "--is-upgrade")


def test_the_users_settings_join_those_of_the_chart() -> None:
    chosen = render({**BASIC, "coordinators": {"settings": {"silence_timeout": "0s"}}})
    assert {"--silence_timeout=0s", "--election=1s"} <= set(container(chosen, "StatefulSet")["args"])


# Monitoring


def test_alert_rules_are_those_of_the_example():
    example = yaml.safe_load((ROOT / "examples/monitoring/alerts.yml").read_text())
    rules = one(render(FULL), "PrometheusRule")
    assert rules["spec"] == example, "copy examples/monitoring/alerts.yml into the chart's directory files"
    assert rules["metadata"]["labels"]["release"] == "prometheus"


def test_https_reaches_probes_and_prometheus():
    rendered = render(FULL)
    for kind in "StatefulSet", "Deployment":
        c = container(rendered, kind)
        assert {c[p + "Probe"]["httpGet"]["scheme"] for p in ("startup", "liveness", "readiness")} == {"HTTPS"}
    (endpoint,) = one(rendered, "ServiceMonitor")["spec"]["endpoints"]
    assert (endpoint["scheme"], endpoint["tlsConfig"]) == ("https", {"serverName": "assent"})
    assert endpoint["authorization"]["credentials"] == {"name": "assent-http", "key": "token"}
    assert endpoint["relabelings"][0]["replacement"].startswith("assent")


# Bad and unusual values


@pytest.mark.parametrize("values, message", [
    ({"coordinators": {"replicas": 2}}, "replicas"),
    ({"coordinator": {"replicas": 3}}, "'coordinator' not allowed"),
    ({"image": {"tag": 1.10}}, "tag"),
    ({"image": {"digest": "latest"}}, "digest"),
    ({"databases": {"a b": BANK}}, "a b"),
    ({"databases": {"a": {**BANK, "kind": "oracle"}}}, "kind"),
    ({"databases": {"a": {**BANK, "passwordSecret": {"name": "bank"}}}}, "key"),
    ({"agents": {"settings": {"insecure": True}}}, "the chart controls"),
    ({"coordinators": {"env": [{"name": "NODE_ID", "value": "1"}]}}, "the chart controls"),
    ({"agents": {"env": [{"name": "PGPORT", "value": 5432}]}}, "want string"),
    ({"affinity": {"nodeAfinity": {}}}, "nodeAfinity"),
    ({"stopped": True}, "a first installation must start"),
    ({"enabled": False}, "condition: assent.enabled"),
    ({"coordinators": {"settings": {"peer-listen": ""}}}, "peer-listen"),
    ({"restore": {"existingSecret": "a", "existingClaim": "b"}}, "not both"),
    ({"fullnameOverride": "a" * 41}, "at most 40"),
    ({"fullnameOverride": "a" * 40}, "longer than 127"),
    ({"http": {"tlsSecret": "tls"}, "monitoring": {"serviceMonitor": {"enabled": True}}}, "serverName"),
])
def test_refusals(values, message):
    assert message in refusal(template(values))


@pytest.mark.parametrize("values, message", [
    ({"databases": {"a": {**BANK, "settings": "host=db password=hunter2"}}}, "passwordSecret"),
    ({"databases": {"a": {**BANK, "settings": "host='db'sslpassword\n= hunter2"}}}, "passwordSecret"),
    ({"databases": {"a": {**BANK, "settings": "postgresql://app:hunter2@db/bank"}}}, "passwordSecret"),
    ({"databases": {"a": {**BANK, "settings": "db=1 redis://:hunter2/ x@jobs"}}}, "passwordSecret"),
    ({"databases": {"a": {**BANK, "password": "hunter2"}}}, "'password' not allowed"),
    ({"agents": {"settings": {"password": "hunter2"}}}, "passwordSecret"),
    ({"agents": {"env": [{"name": "PGPASSWORD", "value": "hunter2"}]}}, "passwordSecret"),
    ({"agents": {"settings": {"resource.a": "postgresql password=hunter2"}}}, "resource.a"),
])
def test_a_password_is_refused_and_not_shown(values, message):
    output = refusal(template(values))
    assert message in output and "hunter2" not in output


def test_values_stay_text():
    text = "a $(POD_IP) $$(NODE_ID) $ # b: \"c\" 'd' \\ {{ .Release.Name }}\n---\n- --insecure\t\x85\x7f é"
    rendered = render({
        "databases": {"007": {"kind": "mysql", "settings": text, "passwordSecret": {"name": "1", "key": "no"}}},
        "coordinators": {"settings": {"http_hosts": text}, "storage": {"className": "true"}},
        "restore": {"existingClaim": "1e3", "file": text}, "podAnnotations": {"note": text[:-4]},
        "image": {"tag": text},
    })
    variables = {"POD_IP": "replaced", "NODE_ID": "replaced"}
    coordinator, agent = ([expand(a, variables) for a in container(rendered, kind)["args"]]
                          for kind in ("StatefulSet", "Deployment"))
    assert f"--http_hosts={text}" in coordinator and f"--restore=/restore/{text}" in coordinator
    assert f"--resource.007=mysql password_file=/etc/assent/007.password {text}" in agent
    assert container(rendered, "Job")["image"].endswith(text)
    coordinators = one(rendered, "StatefulSet")
    assert pod_of(coordinators)["metadata"]["annotations"] == {"note": text[:-4]}
    assert pod_of(coordinators)["spec"]["volumes"][-1]["persistentVolumeClaim"] == {"claimName": "1e3"}
    assert coordinators["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] == "true"
    assert pod_of(one(rendered, "Deployment"))["spec"]["volumes"][0]["projected"]["sources"][-1] == {
        "secret": {"name": "1", "items": [{"key": "no", "path": "007.password"}]}}


# Creating, growing and restoring the group


def test_an_installation_creates_the_group_in_a_kept_job():
    rendered = render(BASIC)
    assert creates_group(rendered)
    assert one(rendered, "Job")["metadata"]["annotations"] == {"helm.sh/resource-policy": "keep"}
    assert one(render(FULL), "Job")["metadata"]["name"] == one(rendered, "Job")["metadata"]["name"]


@pytest.mark.parametrize("values, flags", [(BASIC, ["--is-upgrade"]), ({"group": {"create": False}}, [])])
def test_nothing_else_creates_a_group(values, flags):
    rendered = render(values, *flags)
    assert not creates_group(rendered)
    assert "annotations" not in one(rendered, "Job")["metadata"]


def test_a_restored_group_leaves_the_kept_job_too():
    rendered = render(RESTORE)
    assert not creates_group(rendered)
    assert one(rendered, "Job")["metadata"] == one(render(BASIC), "Job")["metadata"]


@pytest.mark.parametrize("flags", [[], ["--is-upgrade"]])
@pytest.mark.parametrize("values, granted", [
    ({"databases": {"b": BANK, "a": BANK}}, "a,b"),
    ({"databases": {"a": BANK}, "agents": {"settings": {"serve": "x, y"}}}, "a,x,y"),
    ({"databases": {f"{n:063}": BANK for n in range(9)}}, "*"),
])
def test_the_job_grants_the_resources_to_the_client(values, granted, flags):
    (last,) = pod_of(one(render(values, *flags), "Job"))["spec"]["containers"]
    assert last["args"][:3] + last["args"][-2:] == ["key", "grant", "--unless-withdrawn", "client", granted]


def test_a_changed_job_has_a_new_name():
    first, second = (one(render(values, "--is-upgrade"), "Job")["metadata"]["name"] for values in (BASIC, FULL))
    assert first != second


@pytest.mark.parametrize("replicas", [1, 5])
def test_growing_restarts_no_coordinator(replicas):
    rendered = render({**BASIC, "coordinators": {"replicas": replicas}})
    three = one(render(BASIC), "StatefulSet")["spec"]
    assert one(rendered, "StatefulSet")["spec"] == {**three, "replicas": replicas}
    assert container(rendered, "Job")["args"][-1].split(",") == [
        f"tcp://assent-coordinator-{n + 1}.assent-coordinator.shop.svc.cluster.local:7401"
        for n in range(replicas)]


@pytest.mark.parametrize("values, mode", [({"tls": "prefer"}, "prefer"), ({}, "require")])
def test_tls_reaches_the_daemons_txadmin_and_the_applications(values, mode):
    rendered = render({**BASIC, **values})
    for kind in "StatefulSet", "Deployment":
        assert f"--tls={mode}" in container(rendered, kind)["args"]
    for kind in "StatefulSet", "Job", "Pod":
        assert {"name": "ASSENT_TLS", "value": mode} in container(rendered, kind)["env"]
    assert one(rendered, "ConfigMap")["data"]["ASSENT_TLS"] == mode


@pytest.mark.parametrize("mode", ["off", False])
def test_tls_off_is_refused_before_any_daemon_stops(mode):
    """The chart of 0.12.0 has this default, which `helm upgrade --reuse-values` keeps."""
    output = refusal(template({**BASIC, "tls": mode, "stopped": True}, "--is-upgrade"))
    assert "Set tls=require" in output and "--reuse-values" in output


def test_tls_has_one_value_with_two_modes():
    assert "tls" in refusal(template({**BASIC, "tls": True}))
    assert "the value tls sets" in refusal(template({**BASIC, "agents": {"settings": {"tls": "require"}}}))


def test_a_restore_runs_one_coordinator_and_restarts_no_agent():
    rendered = render(RESTORE)
    assert one(rendered, "StatefulSet")["spec"]["replicas"] == 1
    assert "," not in container(rendered, "Job")["args"][-1]
    assert one(rendered, "Deployment") == one(render(BASIC), "Deployment")


@pytest.mark.parametrize("page", ["recover.md", "restore-points.md"])
def test_the_manuals_restore_deletes_the_data_but_not_the_backups(page: str) -> None:
    rendered = render(BASIC)
    coordinators, txcoordd = one(rendered, "StatefulSet"), container(rendered, "StatefulSet")
    (directory,) = (arg.partition("=")[2] for arg in txcoordd["args"] if arg.startswith("--backup_dir="))
    (volume,) = (mount["name"] for mount in txcoordd["volumeMounts"] if mount["mountPath"] == directory)
    restore = (CHART.parents[2] / "docs/operations" / page).read_text()
    terms = restore.partition("kubectl delete pvc -l ")[2].split()[0].strip("'").split(",")

    def is_deleted(template: dict) -> bool:
        labels = coordinators["spec"]["selector"]["matchLabels"] | template["metadata"].get("labels", {})
        pairs = {f"{key}={value}" for key, value in labels.items()}
        return all(term.replace("!=", "=") not in pairs if "!=" in term else term in pairs for term in terms)
    claims = coordinators["spec"]["volumeClaimTemplates"]
    assert {claim["metadata"]["name"]: is_deleted(claim) for claim in claims} == {"data": True, volume: False}


@pytest.mark.parametrize("number, path, volumes", [
    (1, "/var/backups/assent", ["keys"]),
    (2, "/restore", ["keys", "restore"]),
])
def test_a_restore_from_a_daily_backup_names_no_claim_twice(number: int, path: str, volumes: list[str]) -> None:
    rendered = render({**BASIC, "restore": {"existingClaim": f"backups-assent-coordinator-{number}"}})
    txcoordd = container(rendered, "StatefulSet")
    assert f"--restore={path}/assent.backup" in txcoordd["args"]
    assert [volume["name"] for volume in pod_of(one(rendered, "StatefulSet"))["spec"]["volumes"]] == volumes
    assert [mount["name"] for mount in txcoordd["volumeMounts"]] == ["data", "backups", *volumes]


# Checks that look at the cluster

CREATED = {"jobs/assent-create": {"status": {"succeeded": 1}}}
VOLUME = {"persistentvolumeclaims/data-assent-coordinator-2": {}}


def claim(number, **metadata):
    return {f"persistentvolumeclaims/data-assent-coordinator-{number}": {"metadata": metadata}}


def node(number, is_ready, removed=None):
    conditions = [{"type": "Ready", "status": str(is_ready)}]
    metadata = {"annotations": {"assent/removed": removed}} if removed else {}
    return {f"pods/assent-coordinator-{number}": {"metadata": metadata, "status": {"conditions": conditions}}}


def template_in_cluster(values, changes, *flags, chart=CHART):
    content = {"configmaps/kube-root-ca.crt": {}, "secrets/bank": {"data": {"password": "aHVudGVyMg=="}},
               "secrets/backup": {"data": {"assent.backup": ""}}}
    content.update({f"secrets/{name}": {} for name in secrets()})
    with cluster({**content, **changes}) as url:
        helm.cache_clear()  # an earlier server may have had this port
        return template(values, "--dry-run=server", "--disable-openapi-validation", f"--kube-apiserver={url}",
                        *flags, chart=chart)


@pytest.mark.parametrize("values, changes, message", [
    (BASIC, {"secrets/assent-agent": None}, "txadmin keygen --kubernetes assent"),
    (BASIC, {"secrets/bank": {"data": {"other": ""}}}, "databases.bank_a.passwordSecret"),
    (RESTORE, {"secrets/backup": None}, "restore.existingSecret"),
    (BASIC, CREATED, "its volumes are gone"),
    (BASIC, {"jobs/assent-create": {}, **VOLUME}, "did not finish"),
    (BASIC, node(4, True), "txadmin node remove 4"),
    (BASIC, node(4, True, "true"), "still a member"),
    (BASIC, {**node(4, False), **node(5, False)}, "annotate pod assent-coordinator-4 assent/removed=true"),
    (BASIC, {**node(4, False, "true"), **node(5, False, "false")}, "txadmin node remove 5"),
    (BASIC, {**CREATED, **VOLUME, **claim(5)}, "delete pvc data-assent-coordinator-5"),
    (RESTORE, node(2, True), "member of a working group"),
])
def test_refusals_in_a_cluster(values, changes, message):
    assert message in refusal(template_in_cluster(values, changes))


@pytest.mark.parametrize("changes, creates", [({}, True), ({**CREATED, **VOLUME}, False)])
def test_only_the_first_installation_in_a_cluster_creates_a_group(changes, creates):
    result = template_in_cluster(BASIC, changes)
    assert creates_group(objects(result)) == creates
    assert "aHVudGVyMg" not in result.stdout and "hunter2" not in result.stdout


def old_pod(component, instance="assent", name="assent", version="0.12.0", phase="Running"):
    labels = {"name": name, "instance": instance, "component": component, "version": version}
    metadata = {"name": "old", "labels": {f"app.kubernetes.io/{key}": value for key, value in labels.items()}}
    return {"pods/old": {"metadata": metadata, "status": {"phase": phase}}}


@pytest.mark.parametrize("component", ["coordinator", "agent"])
def test_all_daemons_of_another_release_stop_before_any_starts(component):
    output = refusal(template_in_cluster(BASIC, old_pod(component), "--is-upgrade"))
    assert "The pod old runs Assent 0.12.0" in output and "stopped=true" in output
    stopped = objects(template_in_cluster({**BASIC, "stopped": True}, old_pod(component), "--is-upgrade"))
    assert one(stopped, "Deployment")["spec"]["replicas"] == 0
    assert not {"Job", "StatefulSet"} & {o["kind"] for o in stopped}
    assert one(stopped, "ConfigMap") == one(render(BASIC), "ConfigMap")


@pytest.mark.parametrize("pod", [
    old_pod("agent", version=VERSION), old_pod("agent", phase="Failed"), old_pod("form"),
    old_pod("agent", instance="second"), old_pod("agent", name="shop"), {"pods/bare": {"metadata": {}}},
], ids=["this release", "evicted", "no daemon", "another group", "another chart", "no labels"])
def test_other_pods_do_not_hold_up_an_upgrade(pod):
    rendered = objects(template_in_cluster(BASIC, pod, "--is-upgrade"))
    assert one(rendered, "StatefulSet")["spec"]["replicas"] == 3


def test_removed_nodes_can_be_dropped():
    changes = {**node(4, False, "true"), **claim(4), **claim(5, deletionTimestamp="2026-01-01T00:00:00Z")}
    assert one(objects(template_in_cluster(BASIC, changes)), "StatefulSet")["spec"]["replicas"] == 3


def test_a_restore_is_allowed_after_all_volumes_are_lost():
    rendered = objects(template_in_cluster(RESTORE, {**CREATED, **VOLUME, **node(2, False)}))
    assert not creates_group(rendered)
    assert one(rendered, "Job")["metadata"]["name"] != "assent-create"


# As a dependency of another chart

ENABLED = {"assent": {**BASIC, "enabled": True}, "global": {"team": "shop"}}


@pytest.fixture
def parent(tmp_path: Path) -> Path:
    shutil.copytree(CHART, tmp_path / "charts/assent")
    (tmp_path / "Chart.yaml").write_text(json.dumps({
        "apiVersion": "v2", "name": "shop", "version": "1.0.0",
        "dependencies": [{"name": "assent", "version": "*", "condition": "assent.enabled"}]}))
    return tmp_path


def test_a_condition_switches_the_dependency(parent: Path) -> None:
    assert render(ENABLED, chart=parent) == render(BASIC)
    assert render({"assent": {"enabled": False}}, chart=parent) == []


@pytest.mark.parametrize("changes, creates", [
    ({}, True),
    ({"statefulsets/assent-coordinator": {}}, False),
    ({**CREATED, **VOLUME}, False),
    (VOLUME, False),
    ({"configmaps/kube-root-ca.crt": None}, False),  # as if Helm could not see the cluster
])
def test_only_the_upgrade_that_first_enables_it_creates_a_group(
        parent: Path, changes: dict, creates: bool) -> None:
    result = template_in_cluster(ENABLED, changes, "--is-upgrade", chart=parent)
    assert creates_group(objects(result)) == creates


def test_enabling_it_again_makes_no_second_group(parent: Path) -> None:
    assert "volumes are gone" in refusal(template_in_cluster(ENABLED, CREATED, "--is-upgrade", chart=parent))


def test_an_upgrade_of_the_chart_alone_never_creates_a_group() -> None:
    assert not creates_group(objects(template_in_cluster(BASIC, {}, "--is-upgrade")))


def test_the_parent_may_bring_a_databases_secret(parent: Path) -> None:
    assert objects(template_in_cluster(ENABLED, {"secrets/bank": None}, chart=parent))


# The daemons


def mount_keys(pod, directory):
    """Writes the files of the pod's volume `keys`."""
    pem = subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a "
                         "-keyout -".split(), check=True, text=True, capture_output=True).stdout
    key, end, certificate = pem.partition("-----END PRIVATE KEY-----\n")
    tls = {"tls.crt": certificate, "tls.key": key + end}
    known = {**secrets(), "bank": {"password": "hunter2"}, "tls": tls}
    for source in pod["volumes"][0]["projected"]["sources"]:
        files = known[source["secret"]["name"]]
        for item in source["secret"].get("items") or [{"key": n, "path": n} for n in files]:
            (directory / item["path"]).write_text(files[item["key"]])
            (directory / item["path"]).chmod(0o400)


@pytest.mark.parametrize("kind, event", [("StatefulSet", "event=waiting"), ("Deployment", "event=resource")])
def test_the_daemon_starts_with_its_arguments_and_files(kind, event, tmp_path):
    rendered = render(FULL)
    mount_keys(pod_of(one(rendered, kind))["spec"], tmp_path)
    variables = {"NODE_ID": "5", "POD_NAME": "assent-agent-59b68f947b-9xb2v", "POD_IP": "10.244.0.9"}
    arguments = [re.sub("/etc/assent|/var/lib/assent", str(tmp_path), expand(a, variables))
                 for a in container(rendered, kind)["args"]]
    # A network of its own frees the ports, and keeps the lookups of the cluster's names on this machine.
    command = ["unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh",
               BUILD / container(rendered, kind)["command"][0], f"--config={os.devnull}", *arguments]
    log = ""
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as daemon:
        for line in daemon.stderr:
            log += line
            if event in line:
                daemon.terminate()
    assert event in log and daemon.returncode == 0, log
