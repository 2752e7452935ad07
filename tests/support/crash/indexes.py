"""The schema and indexes of the collections in crash runs, and their invariants after a crash.

Definitions are durable once acknowledged, in every mode. Index entries must match the documents
that survived.
"""

from collections.abc import Iterable

import pytest

import velocity
from support.models.filter_oracle import matches
from support.models.index_model import expected, held
from velocity import FieldType, Schema
from velocity._core.engine import find_index

SCHEMA = Schema().add_field("key", FieldType.STRING, unique=True)
OF_SCHEMA = "key_1_unique"
LATE = {
    "steps": {"fields": ["step"]},
    "some": {"fields": ["kind", "-step"], "where": {"kind": {"$gt": 0}}},
}
MADE = "made after the crash"


def key_of(id: str) -> str:
    """Return a value that is unique to this id, and the same if the document is recreated."""
    return f"key of {id}"


def check_indexes(db: velocity.VelocityDB, wanted: Iterable[tuple[str, str]] = ()) -> None:
    """Assert that every index matches the documents.

    Each (collection, index) in `wanted` must exist if its collection does.
    """
    names = db.list_collections()
    found = {(name, info.name) for name in names for info in db[name].indexes}
    missing = [
        (name, index) for name, index in wanted if name in names and (name, index) not in found
    ]
    assert not missing, f"missing indexes: {missing}"
    # Expired documents keep their entries until the log accepts their removal.
    checks = db.health().checks
    tidy = "until reopened" not in checks["log"] and checks["expiry"] == "ok"
    for name in names:
        _check_collection(db[name], tidy)


def _check_collection(collection: velocity.Collection, tidy: bool) -> None:
    documents = {document.id: document.fields for document in collection.scan()}
    for info in collection.indexes:
        inside = {id: d for id, d in documents.items() if matches(d, info.where or {})}
        if tidy:
            assert held(collection, info.name) == expected(inside, info.fields), (
                collection.name,
                info,
            )
            assert info.entries == len(inside)
        found = [each.id for each in find_index(collection, info.name).documents()]
        assert sorted(found) == sorted(id for _, id in expected(inside, info.fields)), (
            collection.name,
            info,
        )
        for field in ("key", "kind"):
            values = {repr(d.get(field)): d.get(field) for d in documents.values()}
            for value in list(values.values())[:2]:
                these = {id for id, d in documents.items() if d.get(field) == value}
                assert {each.id for each in collection.find({field: value})} == these
                assert collection.count({field: value}) == len(these)


def check_refused(db: velocity.VelocityDB) -> None:
    """Assert that the schema and its unique index are still enforced after the crash."""
    for name in db.list_collections():
        collection = db[name]
        if collection.schema is None:
            assert OF_SCHEMA not in [info.name for info in collection.indexes]
            continue
        assert collection.schema == SCHEMA
        with pytest.raises(velocity.SchemaError):
            collection.put(MADE, {"key": 5})
        holder = next((each for each in collection.scan() if "key" in each), None)
        if holder is not None:
            with pytest.raises(velocity.UniqueError):
                collection.put(MADE, {"key": holder["key"]})
        assert MADE not in collection
