"""A stand-in for Hugging Face with its faults. It prints its address, and then each download.

The repository's name selects the fault. Listings have one file on each page, and every first download is cut off.
As a proxy, it reaches nothing. The proxy and the repository `slow` wait while the file `hold` exists.
"""

import contextlib
import hashlib
import json
import os
import re
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

COMMIT = "c" * 40
FILES = {"config.json": b"{}", "model.safetensors": b"first" + b" " * 100_000, "pytorch_model.bin": b"unused"}


def entry(repository, path, content):
    listed = {"type": "file", "path": path, "size": len(content)}
    if path.endswith(".json"):
        return listed | {"oid": hashlib.sha1(b"blob %d\0" % len(content) + content).hexdigest()}
    size = {"huge": 140 << 30, "wide": 600 << 20}.get(repository, len(content))
    return listed | {"size": size, "lfs": {"oid": hashlib.sha256(content).hexdigest()}}


def wait_for_release():
    while os.path.exists("hold"):
        time.sleep(0.1)


def log(*words):
    os.write(1, " ".join(map(str, words)).encode() + b"\n")


class Handler(BaseHTTPRequestHandler):
    def answer(self, status, body, headers=()):
        self.send_response(status)
        for name, value in ({"Content-Length": len(body)} | dict(headers)).items():
            self.send_header(name, value)
        self.end_headers()
        with contextlib.suppress(BrokenPipeError):
            self.wfile.write(body)

    def do_HEAD(self):
        self.answer(401 if "/gated/" in self.path and not self.headers["Authorization"] else 200, b"")

    def do_GET(self):
        repository, call, rest = re.search(r"/lab/([^/]+)/(\w+)/[^/?]+/?(.*)", self.path).groups()
        if self.path.startswith("http:"):
            log(repository, "proxy")
            wait_for_release()
            self.answer(502, b"")
        elif repository == "missing":
            self.answer(401, b"")
        elif call == "revision":
            self.answer(200, json.dumps({"sha": COMMIT}).encode())
        elif call == "tree":
            page = int(rest.partition("cursor=")[2] or 0)
            link = {"Link": f'<http://elsewhere.invalid/?cursor={page + 1}>; rel="next"'} if page + 1 < len(FILES) else {}
            self.answer(200, json.dumps([entry(repository, *list(FILES.items())[page])]).encode(), link)
        elif repository == "gated" and self.headers["Authorization"] != "Bearer hf_right":
            self.answer(401, b"", {"X-Error-Code": "GatedRepo"})
        elif repository == "moved":
            path = self.path.replace("/moved/", "/elsewhere/")
            self.answer(302, b"", {"Location": f"http://127.0.0.1:{other_host.server_port}{path}"})
        else:
            self.download(repository, rest)

    def download(self, repository, path):
        asked = self.headers["Range"]
        log(repository, path, "job" if self.headers["User-Agent"] else "client", asked, self.headers["Authorization"])
        content = FILES[path].upper() if repository == "damaged" else FILES[path]
        start, _, last = (asked or "0-").removeprefix("bytes=").partition("-")
        if repository == "wide" and path == "model.safetensors" and not last:
            self.answer(400, b"")
        elif int(start) >= len(content):
            self.answer(410, b"")
        elif asked:
            if repository == "slow" and path == "model.safetensors":
                wait_for_release()
            self.answer(206, content[int(start):])
        else:
            self.answer(200, content[: len(content) // 2], {"Content-Length": len(content)})

    def log_message(self, *_):
        pass


other_host = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
threading.Thread(target=other_host.serve_forever, daemon=True).start()
address = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1"
server = ThreadingHTTPServer((address, 0), Handler)
print(f"http://{address}:{server.server_port}", flush=True)
server.serve_forever()
