"""Compares replicas item by item, independently of their checksums."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity._core.errors import HistoryLostError
from velocity.py.api.collection import Collection
from velocity.py.cluster.raft.members import REPLICA_META
from velocity.py.cluster.state.replica import Replica
from velocity.py.tools.simulation.disks import InvariantViolation
from velocity.py.values.clock import fixed_time

HISTORY_ATTEMPTS = 10  # a compaction in the background may discard changes during each


class Contents(NamedTuple):
    """The contents of a replica, as values that JSON preserves.

    Attributes:
        items: A description of each collection and document, by its path.
        floors: By collection, the sequence number after which the node has all changes.
        events: By collection, the sequence number and a description of each of those changes.
    """

    items: dict[str, str]
    floors: dict[str, int]
    events: dict[str, list[Any]]


def contents_of(replica: Replica) -> Contents:
    """Read a replica that is not applying entries."""
    contents = Contents({}, {}, {})
    for name in sorted(set(replica.db.list_collections()) - {REPLICA_META}):
        collection = replica.db[name]
        schema = collection.schema
        indexes = sorted((it.name, it.fields, it.unique, it.where) for it in collection.indexes)
        definition = collection._number, collection._level, schema and schema.to_dict(), indexes
        contents.items[name] = repr(definition)
        with fixed_time(1):  # before every expiry
            contents.items.update((f"{name}/{it.id}", _describe(it)) for it in collection.scan())
        contents.floors[name], contents.events[name] = _history(collection)
    return contents


def _describe(document: Document) -> str:
    fields = {name: len(it) if type(it) is bytes else it for name, it in document.fields.items()}
    return repr((fields, document.version, document._stamp, document._times))


def _history(collection: Collection) -> tuple[int, list[Any]]:
    floor, cause = 0, ""
    for _ in range(HISTORY_ATTEMPTS):
        try:
            with collection.watch(since=floor) as watch:
                return floor, [
                    [
                        event.sequence,
                        f"{event.position} {event.kind} {event.id} {event.version}",
                        None if event.document is None else _describe(event.document),
                    ]
                    for event in iter(lambda: watch.next(0), None)
                ]
        except HistoryLostError as error:
            floor, cause = max(floor, error.floor or 0), str(error)
    raise InvariantViolation(f"the changes of {collection.name} cannot be read: {cause}")


def compare(replicas: Mapping[str, Contents]) -> int:
    """Raise InvariantViolation if replicas differ. Return the number of events compared."""
    (first, expected), *others = replicas.items()
    compared = 0
    for node, found in others:
        for path in sorted({*expected.items, *found.items}):
            _require_equal(path, {first: expected.items.get(path), node: found.items.get(path)})
        for name in expected.events:
            floor = max(expected.floors[name], found.floors[name])
            ours, theirs = (
                [event for event in each.events[name] if event[0] > floor]
                for each in (expected, found)
            )
            for pair in zip([*ours, None], [*theirs, None]):
                _require_equal(f"a change of {name}", dict(zip((first, node), pair)))
            compared += len(ours)
    return compared


def _require_equal(what: str, by_node: Mapping[str, Any]) -> None:
    (first, expected), (second, found) = by_node.items()
    if expected != found:
        raise InvariantViolation(f"{what} is {expected} on {first}, but {found} on {second}")
