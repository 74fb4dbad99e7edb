"""Finds paths of the submitting machine in a call. A pod would write there without an error, and nothing would come back."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path, PurePath
from typing import BinaryIO

import cloudpickle

from muster._command import log
from muster.submitit.layout import Places


class _Search(cloudpickle.Pickler):  # type: ignore[misc]
    """A pickler visits exactly the values that would travel."""

    def __init__(self, sink: BinaryIO, folders: Sequence[Path]) -> None:
        super().__init__(sink)
        self._prefixes = tuple(f"{folder}/" for folder in folders)
        self.found: str | None = None

    def persistent_id(self, value: object) -> None:
        # The first one counts, because the pickler goes on to the pieces of a path.
        if self.found is None and isinstance(value, (str, PurePath)):
            text = str(value)
            # Each function names its source file.
            if f"{text}/".startswith(self._prefixes) and not text.endswith(".py"):
                self.found = text


def warn_about(value: object, places: Places) -> None:
    """Warn if the value has an absolute path into a folder that pods get a copy of."""
    with open(os.devnull, "wb") as sink:
        search = _Search(sink, [places.workdir, *places.result_folders])
        search.dump(value)
    if search.found is not None:
        log.warning(
            "muster: the job gets the absolute path %s, which only members with your disk have; "
            "files that it writes there do not come back, so use a relative path",
            search.found,
        )
