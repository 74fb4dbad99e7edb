"""Stands between a client and the replica whose port is its argument, and loses answers.

If a request matches the pattern in the file `lose`, the replica executes it, the client gets half of the answer, and
the file is removed. Each request is printed.
"""

import re
import ssl
import sys
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

LOSE = Path("lose")
HUB = ssl.create_default_context(cafile="hub.crt")
HUB.verify_flags &= ~ssl.VERIFY_X509_STRICT


class Proxy(BaseHTTPRequestHandler):
    def forward(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        request = f"{self.command} {self.path} {body.decode()}"
        print(request, flush=True)
        replica = HTTPSConnection("127.0.0.1", int(sys.argv[1]), context=HUB)
        replica.request(self.command, self.path, body, dict(self.headers))
        response = replica.getresponse()
        answer = response.read()
        self.send_response_only(response.status)
        self.send_header("Content-Length", str(len(answer)))
        # Nothing listens at this address, as if the replicas were hidden behind a load balancer.
        self.send_header("Muster-Replicas", "https://127.0.0.1:7439")
        self.end_headers()
        if LOSE.exists() and re.search(LOSE.read_text().strip(), request):
            LOSE.unlink()
            answer = answer[: len(answer) // 2]
        self.wfile.write(answer)

    do_GET = do_POST = do_PATCH = do_DELETE = forward


server = ThreadingHTTPServer(("127.0.0.1", 7430), Proxy)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("proxy.crt", "proxy.key")
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
