"""A real Kueue with its own API server and etcd, on loopback."""
import base64
import contextlib
import http.client
import json
import socket
import ssl
import subprocess
import tempfile
import time
from pathlib import Path

OBJECTS = "/apis/kueue.x-k8s.io/v1beta2"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
SECRETS = "/api/v1/namespaces/kueue-system/secrets"
SECRET = "kueue-webhook-server-cert"


class Api:
    def __init__(self, port):
        self.connection = http.client.HTTPSConnection("127.0.0.1", port, context=ssl._create_unverified_context())

    def __call__(self, method, path, body=None, media="json"):
        headers = {"Authorization": "Bearer test", "Content-Type": f"application/{media}"}
        try:
            self.connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body, headers)
            answer = self.connection.getresponse()
        except OSError:
            self.connection.close()
            raise
        found = json.loads(answer.read())
        if answer.status >= 300:
            raise OSError(f"{method} {path}: {found['message']}")
        return found

    def create(self, item):
        body = {"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": item["kind"], "metadata": {"name": item["name"]}, "spec": item["spec"]}
        self("POST", collection(item["kind"]), body)


def collection(kind):
    return OBJECTS + ("/namespaces/default" if kind in ("LocalQueue", "Workload") else "") + f"/{kind.lower()}s"


def until(what, look):
    for _ in range(600):
        with contextlib.suppress(OSError):
            if found := look():
                return found
        time.sleep(0.5)
    raise TimeoutError(f"waited in vain for {what}")


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


@contextlib.contextmanager
def running(tools, policy):
    """Yields the API of a cluster whose Kueue has `policy` in its configuration."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kueue-")))

        def start(name, *arguments):
            log = stack.enter_context(open(folder / f"{name}.log", "w"))
            process = stack.enter_context(subprocess.Popen([tools / name, *arguments], cwd=folder, stdout=log, stderr=log))
            stack.callback(process.kill)

        api = start_api_server(start, folder)
        install(api, tools / "kueue-crds")
        (folder / "config").write_text(json.dumps(configuration(folder) | policy))
        start("kueue", "--config=config", "--kubeconfig=kubeconfig", "--zap-log-level=error")
        for name, data in until("Kueue's certificate", lambda: api("GET", f"{SECRETS}/{SECRET}").get("data")).items():
            (folder / name).write_bytes(base64.b64decode(data))
        yield api


def start_api_server(start, folder):
    port, etcd = free_port(), f"http://127.0.0.1:{free_port()}"
    (folder / "tokens").write_text("test,test,1,system:masters\n")
    (folder / "kubeconfig").write_text(json.dumps({
        "clusters": [{"name": "test", "cluster": {"server": f"https://127.0.0.1:{port}", "certificate-authority": "apiserver.crt"}}],
        "users": [{"name": "test", "user": {"token": "test"}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }))
    subprocess.run(["openssl", "genrsa", "-out", folder / "sa.key"], check=True, capture_output=True)
    start("etcd", f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}", f"--listen-peer-urls=http://127.0.0.1:{free_port()}")
    start("kube-apiserver", f"--etcd-servers={etcd}", f"--secure-port={port}", "--bind-address=127.0.0.1",
          "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--cert-dir=.", "--token-auth-file=tokens",
          "--service-account-key-file=sa.key", "--service-account-signing-key-file=sa.key", "--service-account-issuer=test")
    api = Api(port)
    until("the API server", lambda: api("GET", "/api/v1/namespaces/default"))
    return api


def install(api, definitions):
    """Installs Kueue's kinds in one version, so that the conversion webhook which Kueue requires is never called."""
    for file in definitions.iterdir():
        definition = api("POST", f"{DEFINITIONS}?dryRun=All", file.read_bytes(), "yaml")
        webhook = {"clientConfig": {"url": f"https://127.0.0.1:{api.connection.port}/"}, "conversionReviewVersions": ["v1"]}
        definition["spec"]["versions"] = [one for one in definition["spec"]["versions"] if one["name"] == "v1beta2"]
        definition["spec"]["conversion"] = {"strategy": "Webhook", "webhook": webhook}
        api("POST", DEFINITIONS, definition)
    api("POST", "/api/v1/namespaces", {"metadata": {"name": "kueue-system"}})
    api("POST", SECRETS, {"metadata": {"name": SECRET}})
    until("Kueue's kinds", lambda: api("GET", collection("Workload")))


def configuration(folder):
    return {
        "apiVersion": "config.kueue.x-k8s.io/v1beta2", "kind": "Configuration", "namespace": "kueue-system",
        "health": {"healthProbeBindAddress": "0"}, "metrics": {"bindAddress": "0"},
        "webhook": {"host": "127.0.0.1", "port": free_port(), "certDir": str(folder)},
        "leaderElection": {"leaderElect": False}, "clientConnection": {"qps": 2000, "burst": 4000},
        "integrations": {"frameworks": ["batch/job"]}, "featureGates": {"VisibilityOnDemand": False},
    }
