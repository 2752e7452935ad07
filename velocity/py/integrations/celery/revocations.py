"""Revocations: stores revoked task ids and stamps, for workers that have missed the command.

A revocation applies to the messages that are sent before it expires, however long they then wait.
So expired revocations are kept too, up to the number that a worker keeps in memory. That of a
stamp expires at once, because Celery lets a program reuse the stamp after a restart of its workers.
"""

import hashlib
import time
from collections.abc import Iterable, Mapping
from typing import Any

from kombu import serialization
from kombu.exceptions import DecodeError
from kombu.utils.functional import maybe_list

import velocity
from velocity._core.loggers import child_logger
from velocity.py.integrations.celery.framework import worker_state
from velocity.py.integrations.celery.messages import Message, sent_at
from velocity.py.integrations.celery.storage import REVOCATIONS, collection
from velocity.py.language.arguments import any_ties

logger = child_logger("celery")


class Revocations:
    def __init__(self, db: velocity.VelocityDB) -> None:
        self._documents = collection(db, REVOCATIONS)

    def record(self, command: Message) -> None:
        """Store the revocations, if any, of a command that this process is publishing."""
        keys, seconds = _revoked_by(_decoded(command))
        if not keys:
            return
        documents, state, now = self._documents, worker_state(), time.time()
        documents.put_many((key, {"until": now + seconds}) for key in keys)
        if (excess := min(documents.count() - state.REVOKES_MAX, 2 * len(keys))) > 0:
            documents.create_index("until")
            expired = {"until": {"$lt": now}}
            oldest = [
                each.id for each in documents.find(expired, sort=any_ties("until"), limit=excess)
            ]
            documents.delete_where({"_id": {"$in": oldest}, **expired})

    def apply(self, messages: Iterable[tuple[velocity.Job, Any]]) -> None:
        """Make this process's worker discard those of the claimed messages that are revoked."""
        lookups = [
            (key, id, sent_at(job))
            for job, message in messages
            if (id := _task_id(message)) is not None
            for key in (_key(id), *_stamp_keys(message.headers.get("stamps")))
        ]
        if lookups:
            found = self._documents.get_many([key for key, _, _ in lookups])
            for (_, id, sent), revocation in zip(lookups, found):
                if revocation is not None and sent <= revocation["until"]:
                    worker_state().revoked.add(id)


def _decoded(command: Message) -> Any:
    """The caller has just serialized the body, so any content type is safe."""
    kind, encoding = command["content-type"], command["content-encoding"]
    try:
        return serialization.loads(command["body"], kind, encoding, force=True)
    except DecodeError as error:
        logger.warning("cannot decode a command, so only running workers receive it: %s", error)
        return None


def _revoked_by(command: Any) -> tuple[list[str], float]:
    """Return the keys of the revocations, and the seconds until they expire."""
    match command:
        case {"method": "revoke" | "terminate", "arguments": {"task_id": ids}}:
            return [_key(id) for id in maybe_list(ids) or ()], worker_state().REVOKE_EXPIRES
        case {
            "method": "revoke_by_stamped_headers",
            "arguments": {"headers": stamps},
        } if not (command.get("destination") or command.get("pattern")):
            if isinstance(stamps, list):  # from the command line
                stamps = dict(str(stamp).partition("=")[::2] for stamp in stamps)
            return _stamp_keys(stamps), 0
    return [], 0


def _task_id(message: Any) -> Any:
    """Version 1 of Celery's protocol has no headers."""
    return message.headers.get("id") or message.properties.get("correlation_id")


def _stamp_keys(stamps: Any) -> list[str]:
    if not isinstance(stamps, Mapping):
        return []
    return [
        _key(name, each) for name, values in stamps.items() for each in maybe_list(values) or ()
    ]


def _key(*parts: object) -> str:
    """Task ids and stamps can be longer than a document's id."""
    return hashlib.blake2b(ascii(parts).encode(), digest_size=16).hexdigest()
