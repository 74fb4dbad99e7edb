#!/usr/bin/env python3
"""Stands in for `jupyter lab`: announces itself in the same file, and serves /files/PATH?token=TOKEN."""

import json
import os
import signal
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

TOKEN = os.environ["JUPYTER_TOKEN"]


class Files(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        path, _, token = self.path.removeprefix("/files/").partition("?token=")
        if token != TOKEN:
            self.send_error(403)
            return
        self.send_response(200)
        self.end_headers()
        self.wfile.write(Path(path).read_bytes())


# JupyterLab takes seconds to stop. Meanwhile its pod is still listed as running.
signal.signal(signal.SIGTERM, lambda *_: signal.alarm(4))
server = HTTPServer(("127.0.0.1", 0), Files)
announcement = Path(os.environ["JUPYTER_RUNTIME_DIR"], f"jpserver-{os.getpid()}.json")
announcement.write_text(json.dumps({"port": server.server_port, "token": TOKEN}))
server.serve_forever(poll_interval=60)
