"""Generates a client from the hub's OpenAPI document, and uses it. Needs KUBECONFIG. Prints "ok", or fails with the reason."""

import base64
import importlib
import json
import os
import pathlib
import ssl
import subprocess
import sys
import tempfile
from typing import Any

import httpx

# These routes need no argument, and each answer must be read into its generated class.
READS = ["top", "overview", "fleet", "jobs", "queue", "quotas", "cost", "audit", "replicas", "credentials", "gpu_use", "idle"]


def generate(document: bytes, folder: pathlib.Path) -> None:
    (folder / "openapi.json").write_bytes(document)
    programs = pathlib.Path(sys.executable).parent
    arguments = ["generate", "--path", "openapi.json", "--output-path", "muster", "--meta", "none", "--fail-on-warning"]
    # The generator formats its output with the ruff beside it.
    environment = {**os.environ, "PATH": f"{programs}:{os.environ['PATH']}"}
    subprocess.run([programs / "openapi-python-client", *arguments], cwd=folder, env=environment, stdout=sys.stderr, check=True)
    sys.path.insert(0, str(folder))


def operation(name: str) -> Any:
    return importlib.import_module(f"muster.api.default.{name}")


def use(server: str, token: str, trust: ssl.SSLContext) -> None:
    models = importlib.import_module("muster.models")
    client = importlib.import_module("muster").AuthenticatedClient(base_url=server, token=token, verify_ssl=trust)
    pod = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "busybox", "command": ["true"]}]}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "train"}, "spec": {"template": {"spec": pod}}}
    [plan] = operation("review_placement").sync("default", client=client, body=job).jobs
    assert plan.verdict == "now", plan

    client.get_httpx_client().post("/apis/batch/v1/namespaces/default/jobs", json=job).raise_for_status()
    assert operation("explain_job").sync("default", "train", client=client).job == "default/train"
    for name in READS:
        response = operation(name).sync_detailed(client=client)
        assert response.status_code == 200 and response.parsed.to_dict().keys() == json.loads(response.content).keys(), name

    assert operation("issue_credential").sync(client=client, body=models.IssueRequest(user="ada")).token
    assert operation("backup").sync(client=client).payload.read(1)
    missing = operation("explain_job").sync("default", "other", client=client)
    assert isinstance(missing, models.FailureStatus) and missing.code == 404, missing


def main() -> None:
    config = json.loads(pathlib.Path(os.environ["KUBECONFIG"]).read_text())
    cluster = config["clusters"][0]["cluster"]
    token = config["users"][0]["user"]["token"]
    trust = ssl.create_default_context(cadata=base64.b64decode(cluster["certificate-authority-data"]).decode())
    document = httpx.get(f"{cluster['server']}/muster/v1/openapi", headers={"Authorization": f"Bearer {token}"}, verify=trust)
    with tempfile.TemporaryDirectory() as folder:
        generate(document.raise_for_status().content, pathlib.Path(folder))
        use(cluster["server"], token, trust)
    print("ok")


main()
