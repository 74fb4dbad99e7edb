"""Follows all Jobs of one executor with one `muster get --watch`."""

from __future__ import annotations

import json
import subprocess
import threading
import time
from collections.abc import Collection, Iterable, Sequence
from queue import SimpleQueue

from muster._command import call_once, executable, log
from muster._errors import HubUnreachableError
from muster._executor.progress import DELETED, Progress, read_progress

# Giving up loses the results of running pods, so this is far longer than the patience of a submission.
_PATIENCE_SECONDS = 3600.0
_EXIT_CREDENTIAL = 77
# A watch misses deletions while it reconnects, and hears nothing on a connection that died during a laptop's sleep.
_LIST_SECONDS = 30.0
_RESTART_SECONDS = 2.0


class Watch:
    """Keeps the newest progress of each Job with the label, and sets `changed` when there is some."""

    def __init__(self, label: str, hub_flags: Sequence[str], changed: threading.Event) -> None:
        self._listing = ["get", "jobs", "-l", label, "-o", "json", *hub_flags]
        self._changed = changed
        self._lock = threading.Lock()
        self._news: dict[str, Progress] = {}
        self._process: subprocess.Popen[bytes] | None = None
        self._unread: SimpleQueue[subprocess.Popen[bytes] | None] = SimpleQueue()
        self._listed = 0.0

    def news(self, names: Collection[str]) -> dict[str, Progress]:
        """Return the changes since the last call. `names` are the Jobs that should exist."""
        if not names:
            # An idle command would outlive a killed program, because only a write shows it that its reader is gone.
            self.pause()
            return {}
        process = self._process or self._start()
        with self._lock:
            news = self._news
            self._news = {}
        has_broken = process.poll() is not None
        interval = _RESTART_SECONDS if has_broken else _LIST_SECONDS
        if time.monotonic() - self._listed >= interval:
            # The list also waits for an absent hub, and logs the reason for any other failure.
            news.update(self.look(names))
            self._listed = time.monotonic()
            if has_broken:
                self._start()
        return news

    def look(self, names: Collection[str]) -> dict[str, Progress]:
        """Ask the hub for the present state of these Jobs."""
        found = dict.fromkeys(names, Progress(end=DELETED))
        for job in json.loads(persist(self._listing))["items"]:
            found[job["metadata"]["name"]] = read_progress(job)
        return found

    def pause(self) -> None:
        """End the command until `news` is called again."""
        process = self._process
        self._process = None
        if process is not None:
            process.kill()

    def close(self) -> None:
        """End the command, and let `run` return."""
        self.pause()
        self._unread.put(None)

    def run(self) -> None:
        """Read the output of each command in turn. This needs a thread of its own."""
        while (process := self._unread.get()) is not None:
            with process:
                self._read(process.stdout or [])

    def _start(self) -> subprocess.Popen[bytes]:
        process = subprocess.Popen(
            [executable(), *self._listing, "--watch", "--output-watch-events"],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        self._process = process
        self._listed = time.monotonic()
        self._unread.put(process)
        return process

    def _read(self, lines: Iterable[bytes]) -> None:
        text = bytearray()
        for line in lines:
            text += line
            # The JSON is indented, so only an event's last line is a bare brace.
            if line != b"}\n":
                continue
            event = json.loads(text)
            text.clear()
            job = event["object"]
            with self._lock:
                self._news[job["metadata"]["name"]] = read_progress(job, is_deleted=event["type"] == "DELETED")
            self._changed.set()


def persist(arguments: Sequence[str], *, may_be_refused: bool = False) -> str:
    """Repeat a command through an outage or an expired login, and through any failure unless it `may_be_refused`."""
    deadline = time.monotonic() + _PATIENCE_SECONDS
    has_warned = False
    while True:
        reply = call_once(arguments)
        error = reply.error
        if error is None:
            return reply.output
        is_passing = isinstance(error, HubUnreachableError) or error.exit_code == _EXIT_CREDENTIAL
        if (may_be_refused and not is_passing) or time.monotonic() >= deadline:
            raise error
        if not has_warned:
            log.warning("muster: trying again for an hour: %s", error)
            has_warned = True
        time.sleep(_RESTART_SECONDS)
