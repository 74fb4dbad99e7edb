"""The exceptions of this package."""

from __future__ import annotations

from muster._answers import Status


class MusterError(Exception):
    """A request has failed. `exit_code` is that of the `muster` command, if one has run."""

    def __init__(self, message: str, exit_code: int | None = None) -> None:
        super().__init__(message)
        self.exit_code = exit_code


class UsageError(MusterError, ValueError):
    """A keyword's value, or a file that it names, is invalid."""


class HubUnreachableError(MusterError):
    """The hub has not answered for several minutes. Its jobs keep running."""


class NotFoundError(MusterError):
    """The job does not exist, or another job has taken its name."""


class AlreadyExistsError(MusterError):
    """A job with this name exists. `Job(name)` returns it."""


class JobFailedError(MusterError):
    """The job has failed, was deleted, or has outputs that are not stored. `status` describes each index."""

    def __init__(self, message: str, status: Status) -> None:
        super().__init__(message, exit_code=1)
        self.status = status

    def __reduce__(self) -> tuple[type[JobFailedError], tuple[str, Status]]:
        # Process pools pickle exceptions, and by default only the message would reach the constructor.
        return type(self), (str(self), self.status)
