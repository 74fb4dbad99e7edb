"""A connection to the Kubernetes API of a server on loopback, and builders of RBAC objects."""
import http.client
import json
import ssl
from pathlib import Path

RBAC = "rbac.authorization.k8s.io"


class Client:
    def __init__(self, port, token):
        self.port, self.token = port, token
        self.connection = http.client.HTTPSConnection("127.0.0.1", port, context=ssl._create_unverified_context())

    @staticmethod
    def of_hub(folder):
        """The administrator of the `muster up` whose --state is this folder."""
        front = json.loads(Path(folder, "up.json").read_text())["front"]
        return Client(int(front.rsplit(":", 1)[1]), Path(folder, "pki/admin.token").read_text())

    def request(self, method, path, body=None, user=None):
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        self.connection.request(method, path, body and json.dumps(body), headers | ({"Impersonate-User": user} if user else {}))
        answer = self.connection.getresponse()
        return answer.status, answer.read()

    def create(self, path, body):
        code, answer = self.request("POST", path, body)
        assert code == 201, (path, body, answer)
        return json.loads(answer)


def rbac(kind, namespace, name, **fields):
    """A Role or RoleBinding, or its cluster-wide form if the namespace is empty."""
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
    return {"kind": kind if namespace else "Cluster" + kind, "metadata": metadata, **fields}


def collection(item):
    namespace = item["metadata"].get("namespace")
    return f"/apis/{RBAC}/v1/" + (f"namespaces/{namespace}/" if namespace else "") + item["kind"].lower() + "s"
