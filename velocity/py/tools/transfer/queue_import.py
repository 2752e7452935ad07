"""What an import does for queues and locks, besides storing their documents."""

from collections.abc import Container, Mapping
from contextlib import suppress

from velocity._core.errors import ConfigError, ConsistencyError
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.definitions.definition import is_queue
from velocity.py.api.queue.adoption import adopt, enable_rules, follow_rules, holds_jobs
from velocity.py.api.queue.documents import RESERVED
from velocity.py.api.queue.recognition import queue_fields
from velocity.py.tools.transfer.summary import InputDocument

_FENCE = "claims", "claimed"  # the fields whose sum it is


class ImportedQueues:
    """The collections that receive documents of a queue."""

    def __init__(self, db: VelocityDB) -> None:
        self._db = db
        self._names: set[str] = set()
        self._with_new_rules: set[str] = set()

    def __contains__(self, name: str) -> bool:
        return name in self._names

    def notice(self, batch: list[InputDocument]) -> None:
        """Call it before the collections of a batch are created."""
        for each in batch:
            if "state" in each.fields and each.collection not in self._names:
                if queue_fields(each.id, each.fields) is not None:
                    self._names.add(each.collection)

    def prepare(self, handles: Mapping[str, Collection], batch: list[InputDocument]) -> None:
        """Prepare existing queues for the rules and keys in a batch."""
        for name in self._names.intersection(handles):
            documents = [each for each in batch if each.collection == name]
            has_keys = any(each.fields.get("key") for each in documents)
            has_rules = has_keys or any(each.id.startswith(RESERVED) for each in documents)
            if has_rules and is_queue(handles[name].indexes):
                enable_rules(handles[name], has_keys)
                self._with_new_rules.add(name)

    def finish(self, described: Container[str]) -> None:
        """Make queues of the collections that hold only jobs, except the `described` ones."""
        for name in self._names:
            if name not in self._db:  # all of its documents have expired
                continue
            jobs = self._db._handle(name)
            if name in self._with_new_rules:
                follow_rules(jobs)
            elif name not in described and not is_queue(jobs.indexes) and holds_jobs(jobs):
                # The documents are stored, and opening the queue reports the same obstacle.
                with suppress(ConfigError, ConsistencyError):
                    adopt(self._db, jobs)


def raise_fence(locks: Collection, lock: InputDocument) -> None:
    """Make the next fence of an existing lock exceed those of its imported counterpart."""
    parts = {name: lock.fields[name] for name in _FENCE if type(lock.fields.get(name)) is int}
    if parts:
        locks.update(lock.id, {"$max": parts})
