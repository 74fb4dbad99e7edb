"""One real hub for all tests. `e2e/shell/python/pytest.sh` starts them."""

import contextlib
import json
import os
import socket
import subprocess
import threading
import time
from pathlib import Path
from urllib.parse import urlsplit

import pytest


class Link:
    """Forwards connections to the hub. Cutting it takes the hub from clients, while its jobs go on."""

    def __init__(self, hub_port):
        self.hub_port = hub_port
        self.is_cut = False
        self.sockets = set()
        self.accepted = 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def cut(self):
        self.is_cut = True
        for end in list(self.sockets):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def _accept(self):
        while True:
            client, _ = self.listener.accept()
            self.accepted += 1
            threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client):
        with client, contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.hub_port)) as hub:
            self.sockets.add(client)
            if not self.is_cut:
                answers = threading.Thread(target=self._copy, args=(hub, client), daemon=True)
                answers.start()
                self._copy(client, hub)
                answers.join()
            self.sockets.remove(client)

    @staticmethod
    def _copy(source, target):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while chunk := source.recv(1 << 18):
                target.sendall(chunk)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


class Hub:
    """A running `muster up`, and a kubeconfig that reaches it through a `Link`."""

    def __init__(self, summary):
        self.state = Path(summary["state"])
        self._link = Link(urlsplit(summary["front"]).port)
        config = json.loads(Path(summary["kubeconfig"]).read_text())
        cluster = config["clusters"][0]["cluster"]
        cluster["server"] = f"https://127.0.0.1:{self._link.port}"
        # Otherwise clients would learn the replica's own address, and go around the link.
        cluster["extensions"] = [{"name": "muster.sh/replicas", "extension": {"pinned": True}}]
        self.kubeconfig = self.state.parent / "kubeconfig"
        self.kubeconfig.write_text(json.dumps(config))

    def cli(self, *arguments):
        """Run a command that must succeed, and return its output."""
        return subprocess.run(["muster", *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout

    def count_connections(self):
        """Return the number of connections that clients have opened so far."""
        return self._link.accepted

    @contextlib.contextmanager
    def away(self):
        """Break all connections of clients, and refuse new ones."""
        self._link.cut()
        try:
            yield
        finally:
            self._link.is_cut = False


def pytest_configure(config):
    config.addinivalue_line("markers", "quick: one of the few tests that CI runs")


@pytest.fixture(scope="session")
def hub(tmp_path_factory):
    state = tmp_path_factory.mktemp("hub") / "state"
    flags = ["--controllers=1", "--port-base=0", "--election-timeout-ms=2000", "--output=json"]
    with subprocess.Popen(["muster", "up", f"--state={state}", *flags], stdout=subprocess.PIPE) as process:
        try:
            started = Hub(json.loads(process.stdout.readline()))
            os.environ["KUBECONFIG"] = str(started.kubeconfig)
            yield started
        finally:
            process.terminate()


@pytest.fixture(autouse=True)
def own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def eventually():
    """Return a function that waits until a condition is true, and returns the condition's value."""

    def wait_for(condition, seconds=120):
        deadline = time.monotonic() + seconds
        while not (value := condition()):
            assert time.monotonic() < deadline, f"the condition is still false after {seconds} s"
            time.sleep(0.2)
        return value

    return wait_for
