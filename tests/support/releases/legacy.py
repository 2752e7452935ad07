"""Checks how the collections of an earlier release treat native values."""

import pytest

from support.native_order import ORDER, PRICE, is_order
from support.releases.manifests import rows_in, state_of
from velocity import Collection, QueryError, SchemaError, VelocityDB
from velocity.py.api.queue.documents import INDEXES

ID = "with native values"
ANY_SCHEMA = {"$expr": {"$eq": ["$_id", PRICE]}}  # a filter that names no field


def check_native_values(db: VelocityDB) -> None:
    """Old queues store them. The others need a migration."""
    for name in db.list_collections():
        collection = db[name]
        if collection.native_types:
            continue
        is_queue = INDEXES.keys() <= {index.name for index in collection.indexes}
        is_spread = collection.consistency == "eventual" and db.config.cluster is not None
        if db.capabilities.native_types and is_queue:
            collection.put(ID, ORDER)
            assert is_order(collection[ID]) and collection.count({"price": PRICE}) == 1, name
            assert collection.delete(ID) and not db[name].native_types
            continue
        with pytest.raises(SchemaError, match=r"migrate_types\(\)"):
            collection.put(ID, ORDER)
        with pytest.raises(QueryError, match=r"migrate_types\(\)"):
            collection.count(ANY_SCHEMA)
        if db.capabilities.native_types and not is_spread:
            _check_migration(collection)


def _check_migration(old: Collection) -> None:
    before = rows_in(state_of(old))
    new = old.migrate_types({})
    assert new.native_types and rows_in(state_of(new)) == before, new.name
    assert new.count(ANY_SCHEMA) == 0
