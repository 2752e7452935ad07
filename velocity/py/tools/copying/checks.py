"""The reasons to reject a copy. Nothing here writes."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, cast

from velocity._core.document import Document
from velocity._core.errors import (
    ConfigError,
    HistoryLostError,
    NotFoundError,
    PermissionDeniedError,
    SchemaError,
)
from velocity._core.suggestions import similar
from velocity.py.api.backend import Backend
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.definitions.definition import Definition
from velocity.py.api.schemes import is_mongodb
from velocity.py.external.backend import StorageBackend
from velocity.py.records.copying import MARKER
from velocity.py.records.enums import Consistency
from velocity.py.tools.copying.checkpoint import Checkpoint
from velocity.py.tools.copying.comparison import Comparison, pairs
from velocity.py.tools.copying.definitions import is_legacy_copy
from velocity.py.tools.copying.endpoints import (
    is_node,
    is_node_directory,
    location,
    same_database,
    supports_queue_rules,
)
from velocity.py.tools.copying.marker import Marker
from velocity.py.tools.copying.options import Options
from velocity.py.tools.copying.placement import is_spread
from velocity.py.values.native import has_native

if TYPE_CHECKING:
    from velocity.py.mongodb.backend import MongoBackend


_EXCLUDE = "or leave the collection out of the copy"
_OVERWRITE = "Drop it there, leave it out of the copy, or pass overwrite=True to replace it"


def check_databases(source: VelocityDB, target: VelocityDB, options: Options) -> None:
    if location(source) == location(target) or _share_a_catalog(source, target):
        raise same_database()
    if is_node_directory(source):
        raise ConfigError(
            "the source is the directory of a cluster node, which may lack recent writes. Copy "
            "from the address of a running node"
        )
    if is_mongodb(source._backend) and not source.list_collections():
        raise ConfigError(
            f"the source {location(source)} has no VelocityDB collections. Check the database's "
            "name. For collections that other programs have written, use mongodump and "
            "`velocity import`"
        )
    if MARKER in source:
        raise ConfigError(
            "the source is the target of an unfinished copy. Finish that copy, or drop the "
            f"source's collection {MARKER!r} to accept its data as it is"
        )
    if not target.capabilities.writable:
        raise ConfigError("the target must be writable, got a read-only database")
    if type(target._backend).load is Backend.load:
        raise ConfigError("the target's backend cannot store versions and times: it lacks `load`")
    if options.follow and not (source.capabilities.watch and target.capabilities.watch):
        raise ConfigError("following requires change streams in the source and in the target")


def _share_a_catalog(source: VelocityDB, target: VelocityDB) -> bool:
    """A MongoDB server may have many names, but the numbers of its collections are random."""
    if not is_mongodb(source._backend) or not is_mongodb(target._backend):
        return False
    common = sorted(set(source) & set(target))
    return bool(common) and source._handle(common[0])._number == target._handle(common[0])._number


def check_names(names: list[str], unfinished: list[str], options: Options) -> None:
    """Reject unknown names. One that was dropped since an earlier run is in `unfinished`."""
    for name in sorted({*(options.collections or ()), *options.unsharded} - {*names, *unfinished}):
        found = similar(name, names)
        raise NotFoundError(f"collection {name!r} does not exist in the source", suggestions=found)
    for name in sorted(options.unsharded):
        if not options.selects(name):
            raise ConfigError(f"unsharded collection {name!r} must be among the copied collections")


def keeps_modified(target: VelocityDB, definition: Definition) -> bool:
    """In an eventual collection, the modification time is each node's clock for last write wins."""
    return definition.level is not Consistency.EVENTUAL or not is_node(target)


def check_definition(target: VelocityDB, source: Collection, definition: Definition) -> None:
    """Reject a collection whose types, schema, indexes or queue rules the target cannot hold."""
    name = source.name
    if is_legacy_copy(source, target):
        if has_native([index.where for index in definition.indexes]):
            raise _has_native_values(name, "the filter of an index")
        try:
            if definition.schema is not None:
                definition.schema._reject_native_fields()
        except SchemaError:
            raise _has_native_values(name, "its schema") from None
    if definition.has_queue_rules and not supports_queue_rules(target):
        raise ConfigError(
            f"queue {name!r} has stored rules, and the target does not support them. Leave the "
            "collection out of the copy. To move only its jobs, call queue.jobs.export_file(path), "
            "and import that file"
        )
    searched = [field.name for field in definition.schema or () if field.fulltext]
    if searched and not target.capabilities.search:
        raise ConfigError(
            f"collection {name!r} has a full-text index on {', '.join(map(repr, searched))}, and "
            "the target does not support full-text search. Remove fulltext=True from the source's "
            f"schema with evolve(), {_EXCLUDE}"
        )
    if is_mongodb(target._backend):
        from velocity.py.mongodb.loading import indexes_max  # imports pymongo

        limit = indexes_max(cast("MongoBackend", target._backend), definition.sharded)
        if definition.index_count > limit:
            raise ConfigError(
                f"collection {name!r} must have at most {limit} indexes in MongoDB, got "
                f"{definition.index_count}. Drop indexes in the source, {_EXCLUDE}"
            )
        if definition.sharded and not is_reusable(target, source, definition):
            _check_shardable(cast("MongoBackend", target._backend), name)
    if definition.has_unique and not keeps_modified(target, definition):
        raise ConfigError(
            f"collection {name!r} has a unique index, which an eventual collection of a cluster "
            "cannot have",
            code="copy_requires_strong",
            remedy=f"Pass consistency='strong', {_EXCLUDE}",
        )
    if definition.has_unique and not (target.capabilities.unique_indexes or is_node(target)):
        raise ConfigError(
            f"collection {name!r} has a unique index, and the target does not support unique "
            f"indexes. Drop the index in the source, {_EXCLUDE}"
        )


def _has_native_values(name: str, where: str) -> ConfigError:
    return ConfigError(
        f"collection {name!r} has decimals, dates or naive datetimes in {where}, and the target "
        f"does not support them. Remove them in the source, {_EXCLUDE}"
    )


def is_reusable(target: VelocityDB, source: Collection, definition: Definition) -> bool:
    """Whether the target has the collection, with the level, sharding and types of a definition."""
    if source.name not in target:
        return False
    existing = target._handle(source.name)
    return (
        existing.consistency == definition.level
        and existing._is_legacy == is_legacy_copy(source, target)
        and (definition.sharded or not is_spread(existing))
    )


def _check_shardable(backend: MongoBackend, name: str) -> None:
    from velocity.py.mongodb.definitions import ddl  # imports pymongo

    try:
        ddl.check_shardable(backend.connection)
    except PermissionDeniedError as error:
        raise PermissionDeniedError(
            f"{error}, or list {name!r} and the other collections in `unsharded`"
        ) from None


def check_filled(sources: Mapping[str, Collection]) -> None:
    """Reject an unfinished `evolve`, because the target would have no record of it."""
    for name, source in sources.items():
        if isinstance(source._backend, StorageBackend) and source._backend._is_filling(source):
            raise ConfigError(
                f"evolve of collection {name!r} is unfinished, so documents may lack the schema's "
                f"defaults. Call evolve() with its schema in the source, {_EXCLUDE}"
            )


def check_documents(source: Collection, target: VelocityDB) -> None:
    """Reject a document that the target cannot store. MongoDB's encoding is less compact."""
    if is_legacy_copy(source, target) and not source._is_legacy:
        reject_native_values(source.name, source.scan())
    if is_mongodb(target._backend) and not is_mongodb(source._backend):
        from velocity.py.mongodb.loading import SAFE_SIZE, check_storable  # imports pymongo

        for document in source.scan():
            if sys.getsizeof(document) > SAFE_SIZE or has_native(document.to_dict()):
                try:
                    check_storable(document)
                except SchemaError as error:
                    raise ConfigError(f"collection {source.name!r}: {error}, {_EXCLUDE}") from None


def reject_native_values(name: str, documents: Iterable[Document]) -> None:
    """Check documents for a target that has only legacy collections. `load` would store them."""
    for document in documents:
        if has_native(document.to_dict()):
            raise _has_native_values(name, f"document {document.id!r:.80}")


def check_vacant(
    source: Collection, target: VelocityDB, definition: Definition, unfinished: Mapping[str, str]
) -> None:
    """Reject an existing collection of the target, unless a copy would lose nothing of it."""
    name, existing = source.name, target._handle(source.name)
    if name in unfinished:
        raise ConfigError(
            f"collection {name!r} of the target is an unfinished copy from {unfinished[name]}",
            code="copy_source_differs",
            remedy="Resume with that source, or pass overwrite=True to replace it",
        )
    found = Definition.of(existing)
    if next(existing.scan(limit=1), None) is not None:
        comparison = Comparison(keeps_modified(target, found))
        if comparison.differences(pairs(source, existing)):
            raise _differs(name, "other documents than the source, and no copy to it is unfinished")
    has_rules = found.schema is not None or found.own_indexes
    if found.level is not definition.level or (has_rules and not found.has_rules_of(definition)):
        raise _differs(name, "a different schema, indexes or consistency level")
    if existing._is_legacy != is_legacy_copy(source, target):
        types = "no native types" if existing._is_legacy else "native types"
        raise _differs(name, f"{types}, unlike the source")


def _differs(name: str, what: str) -> ConfigError:
    problem = f"collection {name!r} of the target has {what}"
    return ConfigError(problem, code="copy_target_differs", remedy=_OVERWRITE)


def check_untouched(target: VelocityDB, name: str, marker: Marker) -> None:
    """Reject resuming if it would revert a document that another program has written."""
    existing = target._handle(name)
    if not keeps_modified(target, Definition.of(existing)):
        return
    if (id := _written_after(existing, marker.horizon(name), marker.checkpoint(name))) is not None:
        raise ConfigError(
            f"collection {name!r} of the target was written after its unfinished copy stopped, "
            f"as in document {id!r:.80}. To keep the target as it is, drop its collection "
            f"{MARKER!r}",
            code="copy_target_written",
            remedy="To discard these writes and resume, pass overwrite=True",
        )


def _written_after(collection: Collection, horizon: int, saved: Checkpoint | None) -> str | None:
    """Return the id of a later document. Read all of them only if the history cannot tell."""

    def is_later(document: Document | None) -> bool:
        return document is not None and document._stamp > horizon

    if saved and saved.target and saved.numbers[1] == collection._number:
        with suppress(HistoryLostError), saved.target.watch(collection) as watch:
            while (event := watch.next(0)) is not None:
                if is_later(event.document) and is_later(collection.get(event.id)):
                    return event.id
            return None
    return next((each.id for each in collection.scan() if is_later(each)), None)
