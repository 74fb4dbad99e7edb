"""Runs the `muster` executable, and turns its failures into exceptions."""

from __future__ import annotations

import functools
import json
import logging
import os
import shutil
import subprocess
import sysconfig
import tempfile
import threading
import time
from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from muster._errors import HubUnreachableError, MusterError, UsageError
from muster._options import StrPath

log = logging.getLogger("muster")

OUTAGE_SECONDS_MAX = 180.0
_PAUSE_SECONDS = 2.0
_MESSAGE_LINES_MAX = 100
_WARNING_PREFIXES = ("muster: warning: ", "Warning: ")
_ERROR_PREFIXES = ("muster: ", "error: ")
_EXIT_USAGE = 64
_EXIT_BAD_INPUT = 65
_EXIT_UNREACHABLE = 69

_running: dict[subprocess.Popen[str], threading.Thread] = {}


@dataclass(frozen=True)
class Reply:
    """The result of one command. A command that fails may still have printed an answer."""

    output: str
    error: MusterError | None

    def answer(self) -> dict[str, Any]:
        """Parse the output of `-o json`. It is empty if the command failed before it could answer."""
        try:
            return dict(json.loads(self.output))
        except ValueError:
            if self.error is None:
                raise MusterError(f"{executable()} printed no JSON; install muster-gpu again") from None
            return {}


class Outage:
    """Limits the time for which a caller tries again while the hub is away."""

    def __init__(self, seconds: float | None = None) -> None:
        self._seconds = OUTAGE_SECONDS_MAX if seconds is None else seconds
        self._began: float | None = None

    def wait(self, error: MusterError) -> None:
        """Pause before the next try, or raise the error once the time is used up."""
        if self._began is None:
            self._began = time.monotonic()
            log.warning("muster: trying again for %.0f s: %s", self._seconds, error)
        if time.monotonic() - self._began >= self._seconds:
            raise error
        time.sleep(_PAUSE_SECONDS)


def executable() -> str:
    """Find the executable: $MUSTER_EXE, the one that was installed with this package, or the one on PATH."""
    wanted = os.environ.get("MUSTER_EXE") or _installed_executable() or "muster"
    path = shutil.which(wanted) or shutil.which(wanted, path=sysconfig.get_path("scripts"))
    if path is None:
        raise MusterError(f"cannot find the executable {wanted}; install the wheel muster-gpu, or set MUSTER_EXE")
    return os.path.abspath(path)


def call(arguments: Sequence[str], *, cwd: StrPath | None = None) -> str:
    """Run a command that is safe to repeat, and return its output."""
    reply = call_patiently(arguments, cwd=cwd)
    if reply.error is not None:
        raise reply.error
    return reply.output


def call_patiently(arguments: Sequence[str], *, cwd: StrPath | None = None) -> Reply:
    """Repeat a command until it reaches the hub."""
    outage = Outage()
    while True:
        reply = call_once(arguments, cwd=cwd)
        if not isinstance(reply.error, HubUnreachableError):
            return reply
        outage.wait(reply.error)


def call_once(arguments: Sequence[str], *, cwd: StrPath | None = None) -> Reply:
    """Run a command, and log its messages as they come."""
    # Ctrl-C interrupts only the main thread, so the terminal must not send it to the commands of other threads.
    is_background = threading.current_thread() is not threading.main_thread()
    with tempfile.TemporaryFile() as output:
        try:
            process = subprocess.Popen(
                [executable(), *arguments],
                cwd=cwd,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.PIPE,
                encoding="utf-8",
                errors="replace",
                start_new_session=is_background,
            )
        except OSError as error:
            raise MusterError(f"cannot start {executable()}: {error}") from error
        with process:
            _running[process] = threading.current_thread()
            try:
                message = _relay(process.stderr or [])
                exit_code = process.wait()
            finally:
                # An interrupt that reaches only Python would leave the command running.
                process.kill()
                del _running[process]
        output.seek(0)
        return Reply(output.read().decode(errors="replace"), _error(exit_code, message))


def kill_commands(threads: Sequence[threading.Thread]) -> None:
    """End the commands for which these threads are waiting."""
    for process, thread in _running.copy().items():
        if thread in threads:
            process.kill()


@functools.cache
def _installed_executable() -> str | None:
    """Ask the installer's record, because a notebook's kernel often lacks its environment on PATH."""
    # This import is slow, and programs that only load the plugins never need it.
    from importlib import metadata

    site = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
    candidates: list[str] = []
    for distribution in metadata.distributions(name="muster-gpu", path=[site]):
        # `pip install --target` moves the scripts here, and does not correct its record.
        candidates.append(os.path.join(site, "bin", "muster"))
        candidates.extend(str(file.locate()) for file in distribution.files or [] if file.name == "muster")
    return next((path for path in candidates if os.path.isfile(path)), None)


def _relay(lines: Iterable[str]) -> str:
    """Log each line, and return the last error message, which may have several lines."""
    message: deque[str] = deque(maxlen=_MESSAGE_LINES_MAX)
    for line in lines:
        if line.startswith(_WARNING_PREFIXES):
            log.warning("%s", line.rstrip())
            continue
        log.info("%s", line.rstrip())
        if line.startswith(_ERROR_PREFIXES):
            message.clear()
            message.append(line.partition(": ")[2])
        elif not line.startswith(("Usage: ", "For more information")):
            message.append(line)
    return "".join(message).strip()


def _error(exit_code: int, message: str) -> MusterError | None:
    if exit_code == 0:
        return None
    if exit_code < 0:
        return MusterError(f"the muster command was ended by signal {-exit_code}; try again", exit_code)
    if exit_code in (_EXIT_USAGE, _EXIT_BAD_INPUT):
        return UsageError(message, exit_code)
    # A hub that lacks a feature causes the same exit code, but waiting would not help.
    if exit_code == _EXIT_UNREACHABLE and "hub is too old" not in message:
        return HubUnreachableError(message, exit_code)
    return MusterError(message or f"the muster command exited with code {exit_code}", exit_code)
