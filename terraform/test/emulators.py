"""Cloud APIs on loopback: moto for AWS, and a small store of resources for Google Cloud."""

import base64
import email
import io
import json
import logging
import os
import re
import threading
from urllib.parse import parse_qs

from moto.core import DEFAULT_ACCOUNT_ID
from moto.ec2.models import ec2_backends
from moto.server import DomainDispatcherApplication, create_backend_app
from werkzeug.serving import make_server
from werkzeug.wrappers import Request, Response

logging.getLogger("werkzeug").setLevel(os.environ.get("EMULATOR_LOG", "ERROR"))


def serve(app):
    server = make_server("127.0.0.1", 0, app, threaded=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.port}"


class Aws:
    """Records the EC2 actions. moto has no quotas or expiry, so `refuse(parameters)` may return an error code of EC2."""

    def __init__(self):
        self.moto = DomainDispatcherApplication(create_backend_app)
        self.actions = set()
        self.user_data = []
        self.refuse = lambda parameters: None
        self.url = serve(self)

    @staticmethod
    def refuse_as_ec2(parameters):
        """Returns the error code of a call that moto accepts and EC2 does not."""
        if parameters["Action"] == "ModifyInstanceAttribute" and "InstanceInitiatedShutdownBehavior.Value" in parameters:
            instance = ec2_backends[DEFAULT_ACCOUNT_ID]["us-east-1"].get_instance(parameters["InstanceId"])
            if instance.lifecycle == "spot":
                return "UnsupportedOperation"
        return None

    def __call__(self, environ, start):
        body = Request(environ).get_data()
        if b"Action=DescribeSpotPriceHistory" in body:
            # moto has only prices for Linux, and takes the zone only as a filter.
            body = re.sub(rb"&Filter\.[^&]*", b"", body)
            body = body.replace(b"AvailabilityZone=", b"Filter.1.Name=availability-zone&Filter.1.Value.1=")
        environ.update({"wsgi.input": io.BytesIO(body), "CONTENT_LENGTH": str(len(body))})
        if "/ec2/" in environ.get("HTTP_AUTHORIZATION", ""):
            parameters = {name: values[0] for name, values in parse_qs(body.decode()).items()}
            self.actions.add("ec2:" + parameters["Action"])
            if "UserData" in parameters:
                self.user_data.append(base64.b64decode(parameters["UserData"]).decode())
            if code := self.refuse(parameters) or self.refuse_as_ec2(parameters):
                error = f"<Response><Errors><Error><Code>{code}</Code><Message>refused</Message></Error></Errors></Response>"
                return Response(error, 400)(environ, start)
        return self.moto(environ, start)


class Google:
    """Stores what is posted and returns it. It validates nothing. `refuse(request)` may return a status and a message."""

    GPUS = ({"guestAcceleratorCount": 8, "guestAcceleratorType": "nvidia-tesla-a100"},)

    def __init__(self):
        self.resources = {}
        self.created = []
        self.routes = ["0.0.0.0/0"]
        self.refuse = lambda request: None
        self.url = serve(Request.application(self.respond))

    def respond_to_batch(self, request):
        parts = email.message_from_bytes(f"Content-Type: {request.content_type}\n\n".encode() + request.get_data())
        text = ""
        for part in parts.get_payload():
            method, path, _ = part.get_payload().split(maxsplit=2)
            answer = self.respond(Request.from_values(path, method=method))
            text += f"--part\nContent-Type: application/http\nContent-ID: {part['Content-ID']}\n\n"
            text += f"HTTP/1.1 {answer.status}\nContent-Type: application/json\n\n{answer.get_data(as_text=True)}\n"
        return Response(text + "--part--\n", content_type="multipart/mixed; boundary=part")

    def respond(self, request):
        if request.path.startswith("/batch/"):
            return self.respond_to_batch(request)
        refusal = (403, "no proxy") if request.method == "CONNECT" else self.refuse(request)
        status, body = (refusal[0], None) if refusal else self.answer(request)
        if status != 200:
            body = {"error": {"code": status, "message": refusal[1] if refusal else request.path}}
        return Response(json.dumps(body), status, content_type="application/json")

    def answer(self, request):
        path, link = request.path, self.url + request.path
        kind, name = path.split("/")[-2:]
        operations = re.sub(r"/[^/]+(/[^/]+)?$" if request.method == "DELETE" else r"/[^/]+$", "/operations/1", link)
        done = {"name": "1", "status": "DONE", "selfLink": operations, "targetLink": link}
        if "/compute/" in path:
            done["operationType"] = request.method.lower()
        if kind == "operations" or name == "wait":
            return 200, done
        if request.method == "POST":
            return self.create(path, json.loads(request.get_data()), done)
        if request.method == "DELETE":
            return (200, done) if self.resources.pop(path, None) else (404, None)
        if kind == "aggregated":
            return 200, {"items": {"zones/us-central1-a": {name: [{"name": "a2-highgpu-8g", "zone": "us-central1-a"}]}}}
        if name == "machineTypes":
            return 200, {"items": [{"name": "a2-highgpu-8g", "accelerators": self.GPUS}] if kind == "us-central1-a" else []}
        if name in ("instances", "firewalls", "routers", "nodePools", "instanceGroupManagers"):
            found = [one for at, one in self.resources.items() if at.startswith(path + "/")]
            return 200, {"nodePools" if name == "nodePools" else "items": found}
        network = self.url + "/compute/v1/projects/my-project/global/networks/default"
        if name == "routes":
            return 200, {"items": [{"name": "route", "network": network, "destRange": one} for one in self.routes]}
        if name == "serialPort":
            return 200, {"contents": f"muster-machine: error: on {kind}\r\nlogin:\r\n", "start": "0", "next": "1"}
        if name == "subnetworks":
            return 200, {"items": [{"name": "default", "selfLink": link + "/default", "network": network}]}
        if kind == "family":
            return 200, {"name": name + "-v1", "selfLink": link.replace("/family/", "/") + "-v1"}
        if kind in ("zones", "subnetworks", "images", "disks", "clusters"):
            return 200, {"name": name, "selfLink": link, "network": network, "region": "us-central1", "status": "RUNNING"}
        return (200, self.resources[path]) if path in self.resources else (404, None)

    def create(self, path, body, done):
        resource = body.get("nodePool", body)
        path += "/" + resource["name"]
        if path in self.resources:
            return 409, None
        resource.update(selfLink=self.url + path, status="RUNNING", id="1")
        if "/instances/" in path:
            resource["zone"] = self.url + path.split("/instances/")[0]
            resource["scheduling"].pop("nodeAffinities", None)
            resource["networkInterfaces"][0]["networkIP"] = "192.0.2.2"
            resource["disks"][0]["source"] = self.url + path.replace("/instances/", "/disks/")
        self.resources[path] = resource
        self.created.append(resource)
        return 200, done
