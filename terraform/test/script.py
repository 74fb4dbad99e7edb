"""Tests the download of boot.sh with the real curl, and console.sh. Start it with `terraform/test/run script`."""

import hashlib
import os
import ssl
import subprocess
import tempfile
import threading
import unittest
from collections.abc import Sequence
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

MACHINES = Path(__file__).resolve().parent.parent / "parts/machines"
KEYS = Path(tempfile.mkdtemp())
PROGRAM = b"#!/bin/sh\necho muster\n"
# An answer is a status, the announced length and the body.
WHOLE = (200, len(PROGRAM), PROGRAM)
BROKEN = (200, 1000, b"#!/bin/sh\n")
EMPTY = (200, 0, b"")
BUSY = (503, 0, b"")

# The mounts are private. They make `public` a root of the system, and keep the download out of this machine's programs.
INSTALL = """
    . "$0/executable.sh"
    . "$0/boot.sh"
    mount --bind "$ROOTS" /etc/ssl/certs
    mount --bind installed /usr/local/bin
    retry() { "$@" || "$@" || "$@" || "$@"; }
    install_muster
"""


def certificate(name: str, issuer: str = "", *extensions: str) -> bytes:
    words = f"openssl req -x509 -newkey ed25519 -nodes -subj /CN={name} -keyout {name}.key -out {name}.pem".split()
    if issuer:
        words += ["-CA", f"{issuer}.pem", "-CAkey", f"{issuer}.key"]
    for extension in extensions:
        words += ["-addext", extension]
    subprocess.run(words, cwd=KEYS, check=True, capture_output=True)
    return (KEYS / f"{name}.pem").read_bytes()


AUTHORITY = certificate("authority")
PUBLIC = certificate("public")


def setUpModule() -> None:
    certificate("replica", "authority", "subjectAltName=DNS:muster", "extendedKeyUsage=serverAuth")
    certificate("stranger", "public", "subjectAltName=DNS:muster", "extendedKeyUsage=serverAuth")
    certificate("muster", "authority", "extendedKeyUsage=clientAuth")
    (KEYS / "roots").mkdir()
    (KEYS / "roots/ca-certificates.crt").write_bytes(PUBLIC)
    subprocess.run(["openssl", "rehash", KEYS / "roots"], check=True)


class Download(unittest.TestCase):
    def serve(
        self, name: str = "replica", authority: bytes = AUTHORITY, answers: Sequence[tuple[int, int, bytes]] = ()
    ) -> str:
        """Starts a server with the certificate `name`. It sends the whole program after `answers`."""
        pending = iter(answers)

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                is_program = self.path == "/boot/muster/rented"
                status, length, body = next(pending, WHOLE) if is_program else (200, len(authority), authority)
                self.send_response_only(status)
                self.send_header("Content-Length", str(length))
                self.end_headers()
                self.wfile.write(body)

        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(KEYS / f"{name}.pem", KEYS / f"{name}.key")
        server = HTTPServer(("127.0.0.1", 0), Handler)
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"https://127.0.0.1:{server.server_port}"

    def failure(self, *urls: str) -> str:
        """Returns the console of a failed installation, or nothing."""
        folder = Path(tempfile.mkdtemp())
        (folder / "installed").mkdir()
        settings = {
            "MUSTER_MACHINE_ENV": "/dev/null",
            "ROLE": "control",
            "MEMBER": "rented",
            "MUSTER_URL": "",
            "JOIN_URL": ",".join(urls),
            "CA_PIN": "sha256:" + hashlib.sha256(ssl.PEM_cert_to_DER_cert(AUTHORITY.decode())).hexdigest(),
            "CONSOLE": "console",
            "ROOTS": str(KEYS / "roots"),
        }
        words = ["unshare", "--mount", "bash", "-c", INSTALL, str(MACHINES)]
        ended = subprocess.run(words, cwd=folder, env=os.environ | settings, capture_output=True, check=False)
        if ended.returncode != 0:
            return (folder / "console").read_text()
        self.assertEqual((folder / "installed/muster").read_bytes(), PROGRAM)
        return ""

    def test_stopped_and_older_replicas_are_skipped(self) -> None:
        self.assertEqual(self.failure("https://127.0.0.1:1", self.serve(authority=b""), self.serve() + "/"), "")

    def test_upgrade_during_the_download(self) -> None:
        self.assertEqual(self.failure(self.serve(answers=[BROKEN, EMPTY, BUSY])), "")

    def test_older_hub(self) -> None:
        self.assertIn("an older release", self.failure(self.serve(authority=b"")))

    def test_other_authority_alone_or_beside_the_pinned_one(self) -> None:
        for authority in (PUBLIC, AUTHORITY + PUBLIC, PUBLIC + AUTHORITY):
            self.assertIn("did not send the pinned authority", self.failure(self.serve("stranger", authority)))

    def test_roots_of_the_system_are_not_trusted(self) -> None:
        self.assertIn("curl: (60)", self.failure(self.serve("stranger")))

    def test_member_named_muster_is_not_trusted(self) -> None:
        self.assertIn("curl: (60)", self.failure(self.serve("muster")))

    def test_executable_that_does_not_start(self) -> None:
        console = self.failure(self.serve(answers=[(200, 8, b"\x7fELF\0\0\0\0")]))
        self.assertRegex(console, "Exec format error.*\n.*error: .*set muster_url")


class Console(unittest.TestCase):
    def test_the_failed_machine_comes_last_with_its_reason(self) -> None:
        folder = Path(tempfile.mkdtemp())
        noise = "\x1b[0;32mOK\x1b[0m\r\n" * 100
        for index in range(30):
            (folder / str(index)).write_text("muster-machine: ready\n" + noise)
        error = "muster-machine: error: the step join_cluster failed"
        (folder / "1").write_text(f"port in use\r\n{error}\r\ncloud-init: {error}\r\n{noise}")
        machines = "".join(f"gpu-{one.name} {one}\n" for one in folder.iterdir())
        output = subprocess.check_output(["sh", MACHINES / "console.sh", "cat $1"], input=machines, text=True)
        self.assertEqual(output.splitlines()[:3], ["gpu-0: muster-machine: ready", "gpu-0: OK", "gpu-1: port in use"])
        self.assertEqual(output.splitlines()[-2:], ["gpu-1: port in use", f"gpu-1: {error}"])


if __name__ == "__main__":
    unittest.main()
