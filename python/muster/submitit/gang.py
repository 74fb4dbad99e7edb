"""Connects the pods of a job with several nodes, so that they start and save together.

Muster stores a gang's last checkpoint only if no pod still runs when the first one fails. At a timeout, the other nodes
therefore save and exit with 0, and only then does the first node ask for another start with its exit code. The
connections carry two messages of one byte, and no data.
"""

from __future__ import annotations

import contextlib
import os
import select
import socket
import time

_START = b"s"
_SAVE = b"q"
_MEETING_SECONDS_MAX = 3600
"""One node may pull its image and run its setup for much longer than another."""
_GREETING_SECONDS_MAX = 10
_SAVE_SECONDS_MAX = 120


class Leader:
    """The first node's connections to the others. Creating it waits for all of them."""

    def __init__(self, job_id: str, nodes: int) -> None:
        self._followers: list[socket.socket] = []
        if nodes > 1:
            self._gather(job_id.encode(), nodes)
        self._tell(_START)

    def order_saves(self) -> None:
        """Tell the other nodes to save, and wait until they have exited."""
        self._tell(_SAVE)
        for follower in self._followers:
            follower.settimeout(_SAVE_SECONDS_MAX)
            with contextlib.suppress(OSError):
                follower.recv(1)

    def _gather(self, greeting: bytes, nodes: int) -> None:
        deadline = time.monotonic() + _MEETING_SECONDS_MAX
        with _listen() as listener:
            while len(self._followers) < nodes - 1:
                if time.monotonic() > deadline:
                    raise SystemExit("muster: some nodes have not started; see `muster logs --all-ranks`")
                listener.settimeout(_GREETING_SECONDS_MAX)
                with contextlib.suppress(OSError):
                    follower, _ = listener.accept()
                    follower.settimeout(_GREETING_SECONDS_MAX)
                    if follower.recv(len(greeting)) == greeting:
                        self._followers.append(follower)

    def _tell(self, message: bytes) -> None:
        for follower in self._followers:
            # A node whose tasks have finished is gone already.
            with contextlib.suppress(OSError):
                follower.sendall(message)


class Follower:
    """Another node's connection to the first one. Creating it waits for the common start."""

    def __init__(self, job_id: str) -> None:
        self.must_save = False
        self.is_alone = False
        self._leader = _join(job_id.encode())

    def listen(self) -> None:
        """Note the first node's order or its exit, without waiting."""
        readable, _, _ = select.select([self._leader], [], [], 0)
        if not readable:
            return
        with contextlib.suppress(OSError):
            self.must_save |= self._leader.recv(1) == _SAVE
        self.is_alone = not self.must_save


def _address() -> tuple[str, int]:
    return os.environ["MUSTER_MASTER_ADDR"], int(os.environ["MUSTER_MASTER_PORT"])


def _listen() -> socket.socket:
    host, port = _address()
    if host == "127.0.0.1":
        return socket.create_server((host, port))
    if socket.has_dualstack_ipv6():
        return socket.create_server(("", port), family=socket.AF_INET6, dualstack_ipv6=True)
    return socket.create_server(("", port))


def _join(greeting: bytes) -> socket.socket:
    deadline = time.monotonic() + _MEETING_SECONDS_MAX
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            leader = socket.create_connection(_address(), timeout=_MEETING_SECONDS_MAX)
            leader.sendall(greeting)
            if leader.recv(1) == _START:
                return leader
        time.sleep(0.2)
    raise SystemExit(f"muster: the first node does not answer at {_address()}; see `muster logs --all-ranks`")
