"""Shows the tasks' log files in the pod's log, from which `Job.stdout` reads them while the job runs."""

from __future__ import annotations

import sys
from pathlib import Path

_LINE_BYTES_MAX = 1 << 16


class Echo:
    """Copies the lines that are added to one log file."""

    def __init__(self, path: Path, task: int, stream: str) -> None:
        path.touch()
        self._file = path.open("rb")
        self._file.seek(path.stat().st_size)
        self._prefix = _prefix(task, stream).encode()
        self._begun_line = b""

    def copy(self) -> bool:
        """Print some of the new lines, and return whether there may be more."""
        added = self._file.read(_LINE_BYTES_MAX)
        # A progress bar ends its lines with a carriage return.
        text = self._begun_line + added.replace(b"\r", b"\n")
        *lines, self._begun_line = text.split(b"\n")
        if len(self._begun_line) >= _LINE_BYTES_MAX:
            lines.append(self._begun_line)
            self._begun_line = b""
        self._print(lines)
        return bool(added)

    def finish(self) -> None:
        """Print the rest of a file that no longer grows."""
        while self.copy():
            pass
        self._print(self._begun_line.splitlines())

    def _print(self, lines: list[bytes]) -> None:
        if lines:
            sys.stdout.buffer.write(b"".join(self._prefix + line + b"\n" for line in lines))
            sys.stdout.buffer.flush()


def of_task(pod_log: str, task: int, stream: str) -> str:
    """Pick one task's stdout or stderr from its pod's log."""
    prefix = _prefix(task, stream)
    return "".join(line.removeprefix(prefix) + "\n" for line in pod_log.split("\n") if line.startswith(prefix))


def _prefix(task: int, stream: str) -> str:
    return f"{task} {stream.removeprefix('std')}: "
