"""The parts of a Raft log that its replay (replay.py) leaves out, and how they are reported."""

import base64
import json
import os
from collections.abc import Callable, Container
from typing import Any, NamedTuple

from velocity._core.loggers import logger
from velocity.py.runtime.files import inherit_permissions, sync_directory, sync_file

SKIPPED_FILE = "skipped.jsonl"  # in the directory of a recovered node

Place = tuple[int, int | None]  # an entry's index, and a call's number from 1, or None for all


class Skipped(NamedTuple):
    """A call, or an entire entry if `call` is None. `data` is its encoded form."""

    log_index: int
    term: int
    call: int | None
    operation: str | None  # the method, collection and document id, if the call can be decoded
    reason: str
    data: bytes

    @property
    def subject(self) -> str:
        call = "" if self.call is None else f"call {self.call} of "
        operation = "" if self.operation is None else f" ({self.operation})"
        return f"{call}Raft log entry {self.log_index}{operation}"

    def __str__(self) -> str:
        return f"skipped {self.subject}: {self.reason}"

    def to_dict(self) -> dict[str, Any]:
        """Return the fields for a report in JSON."""
        names = "term", "call", "operation", "reason"
        return {"index": self.log_index, **{name: getattr(self, name) for name in names}}

    def save(self, directory: str) -> None:
        """Append it to SKIPPED_FILE durably, unless an interrupted recovery has done so."""
        path = os.path.join(directory, SKIPPED_FILE)
        line = json.dumps({**self.to_dict(), "data": base64.b64encode(self.data).decode()})
        with open(path, "a+b") as file:
            inherit_permissions(file.fileno(), os.stat(directory))
            file.seek(0)
            saved = file.read()
            file.truncate(saved.rfind(b"\n") + 1)  # a full disk may have torn the last line
            if (record := f"{line}\n".encode()) not in saved:
                file.write(record)
            file.flush()
            sync_file(file.fileno(), path)
        sync_directory(directory)


def _log(skipped: Skipped) -> None:
    logger.warning("%s", skipped)


class Skipping(NamedTuple):
    """Options of a replay.

    Attributes:
        requested: The entries and calls to skip without an attempt.
        report: Called with each that is skipped, before the state moves past it.
    """

    requested: Container[Place] = ()
    report: Callable[[Skipped], None] = _log
