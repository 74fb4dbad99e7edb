"""Answers `GET /AREA` with the rent that the model predicts."""

import json
import os
from pathlib import Path
from wsgiref.simple_server import make_server
from wsgiref.types import StartResponse, WSGIEnvironment

slope, base = json.loads(Path("/mnt/models/line.json").read_text())


def predict(request: WSGIEnvironment, respond: StartResponse) -> list[bytes]:
    area = float(request["PATH_INFO"].strip("/"))
    respond("200 OK", [("Content-Type", "text/plain")])
    return [f"{base + slope * area:.0f}\n".encode()]


make_server("", int(os.environ["PORT"]), predict).serve_forever()
