"""Definition: a collection's entry in the catalog."""

import re
import secrets
from dataclasses import dataclass, replace
from functools import cached_property

from velocity.py.embedded.indexes import definition_of
from velocity.py.embedded.metadata import Metadata, is_legacy, pack_definition, unpack
from velocity.py.external.pending import PENDING, metadata_of
from velocity.py.external.primitives import CatalogEntry
from velocity.py.mongodb.definitions.indexes import StoredIndex, identity, stored_index
from velocity.py.mongodb.definitions.partial_filters import paths_in
from velocity.py.records.enums import Consistency
from velocity.py.records.index_info import IndexDefinition


@dataclass(frozen=True)
class Definition:
    """One state of a collection's definition.

    Attributes:
        name: The collection's name.
        number: Its identity, which is random.
        stored_name: The name of the MongoDB collection with its documents.
        level: Its consistency level.
        sharded: Whether it is spread over the shards.
        metadata: Its schema and indexes, encoded as in the embedded engine.
        generation: Increases with each change of the definition. The server rejects the writes of
            clients that know only an earlier one.
        applying: The time in seconds at which the definition was changed, or 0 once the server
            enforces it.
        key_tokens: For the `identity` of each unique index, the number that its keys carry.
        replacement: The number of the collection that a migration is building to replace this one,
            or 0. Writes are blocked until then.
    """

    name: str
    number: int
    stored_name: str
    level: int
    sharded: bool
    metadata: bytes
    generation: int
    applying: float
    key_tokens: dict[str, int]
    replacement: int = 0

    def successor(self, metadata: bytes) -> Definition:
        """Return the next generation, which accepts writes.

        A new unique index gets a new token, so that the keys of its predecessors are inert.
        """
        generation = self.generation + 1
        new = replace(self, metadata=metadata, generation=generation, applying=0.0, replacement=0)
        identities = [identity(index) for index in new.indexes if index.unique]
        tokens = {each: self.key_tokens.get(each) or _random_number() for each in identities}
        return replace(new, key_tokens=tokens)

    @property
    def required_generation(self) -> int:
        """The lowest generation that may write. While a replacement is built, no client has it."""
        return self.generation + bool(self.replacement)

    @cached_property
    def is_legacy(self) -> bool:
        return is_legacy(self.metadata)

    @property
    def entry(self) -> CatalogEntry:
        return CatalogEntry(self.name, self.number, self.level, self.metadata, 0)

    @cached_property
    def is_strong(self) -> bool:
        """Whether reads must observe every acknowledged write."""
        return self.level >= Consistency.QUORUM._level

    @cached_property
    def unpacked(self) -> Metadata:
        return metadata_of(self.entry)

    @cached_property
    def indexes(self) -> list[IndexDefinition]:
        """The collection's indexes, followed by those of its pending definitions."""
        pending = [unpack(each["definition"]) for each in self.unpacked.get(PENDING, {}).values()]
        return [index for each in (self.unpacked, *pending) for index in indexes_of(each)]

    @cached_property
    def unique_indexes(self) -> dict[int, IndexDefinition]:
        """The unique indexes that writes must maintain, by the token of their keys."""
        unique = (index for index in reversed(self.indexes) if index.unique)
        return {self.key_tokens[identity(index)]: index for index in unique}

    @cached_property
    def stored_indexes(self) -> list[tuple[IndexDefinition, StoredIndex]]:
        """The indexes that are not pending, each with the MongoDB index that serves it."""
        return [(index, stored_index(index)) for index in indexes_of(self.unpacked)]

    @cached_property
    def partial_paths(self) -> set[str]:
        """The stored paths that the filters of the collection's MongoDB indexes use."""
        stored = map(stored_index, self.indexes)
        return {path for index in stored for path in paths_in(index.partial)}

    def is_pending(self, index: IndexDefinition) -> bool:
        """Whether only pending definitions have this unique index."""
        return not _has_unique(self.unpacked, index)


def first_definition(name: str, level: int, sharded: bool, metadata: bytes) -> Definition:
    """Return the definition of a new collection."""
    number = _random_number()
    empty = Definition(name, number, stored_name_of(name, number), level, sharded, b"", 0, 0.0, {})
    return empty.successor(metadata)


def stored_name_of(name: str, number: int) -> str:
    """Return the name of the MongoDB collection for the documents of a new collection."""
    return f"velocity.{re.sub('[^A-Za-z0-9_-]', '_', name[:40])}.{number:x}"


def _random_number() -> int:
    return secrets.randbits(62) + 1


def without_pending(metadata: bytes, index: IndexDefinition) -> bytes:
    """Return metadata without the pending definitions that have this unique index."""
    unpacked = unpack(metadata)
    unpacked[PENDING] = {
        token: each
        for token, each in unpacked.get(PENDING, {}).items()
        if not _has_unique(unpack(each["definition"]), index)
    }
    return pack_definition(unpacked)


def _has_unique(metadata: Metadata, index: IndexDefinition) -> bool:
    return identity(index) in (identity(each) for each in indexes_of(metadata) if each.unique)


def keys_name(stored_name: str) -> str:
    """Return the name of the MongoDB collection with the keys of a collection's unique indexes."""
    return f"{stored_name}.keys"


def indexes_of(metadata: Metadata) -> list[IndexDefinition]:
    return [definition_of(each) for each in metadata.get("indexes", ())]
