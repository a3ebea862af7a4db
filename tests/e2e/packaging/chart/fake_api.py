"""As much of Kubernetes' API as a dry run of the chart needs, with its calls of `lookup`."""

import contextlib
import http.server
import json
import threading

KINDS = {
    "/api/v1": {"configmaps": "ConfigMap", "secrets": "Secret", "pods": "Pod", "services": "Service",
                "persistentvolumeclaims": "PersistentVolumeClaim"},
    "/apis/apps/v1": {"deployments": "Deployment", "statefulsets": "StatefulSet"},
    "/apis/batch/v1": {"jobs": "Job"},
    "/apis/policy/v1": {"poddisruptionbudgets": "PodDisruptionBudget"},
}
GROUPS = [{"name": name, "versions": [{"groupVersion": f"{name}/v1", "version": "v1"}]}
          for name in ("apps", "batch", "policy")]
DISCOVERY = {
    "/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"},
    "/api": {"kind": "APIVersions", "versions": ["v1"]},
    "/apis": {"kind": "APIGroupList", "groups": GROUPS},
}


def answer(path, content):
    if path in DISCOVERY:
        return DISCOVERY[path]
    if path in KINDS:
        resources = [{"name": name, "kind": kind, "namespaced": True} for name, kind in KINDS[path].items()]
        return {"kind": "APIResourceList", "groupVersion": path.split("/", 2)[2], "resources": resources}
    api, _, rest = path.partition("/namespaces/shop/")
    if rest in KINDS.get(api, {}):
        items = [answer(f"{api}/namespaces/shop/{name}", content) for name in content if name.startswith(rest)]
        return {"apiVersion": api.split("/", 2)[2], "kind": KINDS[api][rest] + "List", "items": items}
    if content.get(rest) is None:
        return None
    return {"apiVersion": api.split("/", 2)[2], "kind": KINDS[api][rest.split("/")[0]], **content[rest]}


@contextlib.contextmanager
def cluster(content):
    """Yields the URL of a server whose namespace `shop` holds `content`, such as {"pods/NAME": {…}}."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            found = answer(self.path.partition("?")[0], content)
            self.send_response(404 if found is None else 200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            missing = {"apiVersion": "v1", "kind": "Status", "status": "Failure", "reason": "NotFound"}
            self.wfile.write(json.dumps(found or missing).encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
