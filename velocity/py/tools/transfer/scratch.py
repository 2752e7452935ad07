"""The temporary database of an import, and the ids that it remembers there."""

import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import groupby
from operator import attrgetter
from tempfile import TemporaryDirectory

from velocity._core.errors import DuplicateKeyError, SchemaError
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.config.settings import Config
from velocity.py.platform.temporary import temporary_directory
from velocity.py.tools.transfer.summary import InputDocument


@contextmanager
def scratch_database(cache_size: str) -> Iterator[VelocityDB]:
    """It is on disk because the input may be larger than memory."""
    with (
        TemporaryDirectory(dir=temporary_directory()) as directory,
        VelocityDB(Config(directory, storage_mode="persistent", cache_size=cache_size)) as db,
    ):
        yield db


class SeenIds:
    """Finds the documents whose id has occurred earlier in the input."""

    def __init__(self, scratch: VelocityDB) -> None:
        self._scratch = scratch
        self._ids: dict[str, Collection] = {}  # by the name of the target

    def repeats(self, documents: list[InputDocument]) -> set[int]:
        """Remember the ids of the next documents, and return the numbers of those that repeat."""
        found: set[int] = set()
        for name, group in groupby(documents, attrgetter("collection")):
            if name not in self._ids:
                self._ids[name] = self._scratch.create_collection(f"ids_{secrets.token_hex()}")
            ids, run = self._ids[name], list(group)
            try:
                ids.insert_many(zip(map(attrgetter("id"), run), [{}] * len(run)))
            except DuplicateKeyError, SchemaError:
                found.update(each.position.number for each in run if _is_repeat(ids, each.id))
        return found


def _is_repeat(ids: Collection, id: str) -> bool:
    try:
        ids.insert(id, {})
    except DuplicateKeyError:
        return True
    except SchemaError:
        pass  # the target rejects this id, with its own name in the message
    return False
