"""Documents of the ColonyOS adapter's collections, written directly instead of by its methods."""

from typing import Any

from velocity.py.colonyos.constants import ZERO_TIME
from velocity.py.colonyos.storage.collections import BOOL, FLOAT, INT, LAYOUTS, OBJECT, STRING, TIME

UNSET = {STRING: "", INT: 0, FLOAT: 0.0, BOOL: False, TIME: ZERO_TIME, OBJECT: {}}
STAYS = {"blueprints", "blueprintdefinitions", "blueprinthistory"}
REMOVED = set(LAYOUTS) - STAYS - {"security"}  # with a colony
_BELONGS_BY = {
    "colonies": "name",
    "attributes": "targetcolonyname",
    "blueprints": "namespace",
    "blueprintdefinitions": "namespace",
    "blueprinthistory": "blueprintid",
}


def put_record(adapter: Any, collection: str, id: str, **fields: Any) -> None:
    """A document with these fields, and all others of its collection unset."""
    adapter._data.db[collection].put(id, record(collection, **fields))


def record(collection: str, **fields: Any) -> dict[str, Any]:
    layout = LAYOUTS[collection]
    unset = {
        name: UNSET[type] if type in UNSET else []
        for name, type in layout.fields.items()
        if name not in layout.optional
    }
    return {**unset, **fields}


def fill_colony(adapter: Any, colony: str, each: int = 3) -> None:
    """Put documents that belong to a colony into every collection."""
    for name in (*REMOVED, *STAYS):
        records = []
        for number in range(1 if name == "colonies" else each):
            id = f"{colony} {name} {number}"
            fields: dict[str, Any] = {_BELONGS_BY.get(name, "colonyname"): colony}
            for field, type in LAYOUTS[name].fields.items():
                if type is STRING:
                    fields.setdefault(field, id)  # unique names, too
            if name == "processes" and number % 2:
                fields["processgraphid"] = ""
            if name == "attributes":
                fields["targetid"] = f"{colony} processes {number}"
            records.append((id, record(name, **fields)))
        adapter._data.db[name].put_many(records)


def belongings(adapter: Any, colony: str) -> dict[str, set[str]]:
    """Return the ids of the documents that belong to a colony, by collection."""
    found = {}
    for name in (*REMOVED, *STAYS):
        filter = {_BELONGS_BY.get(name, "colonyname"): colony}
        found[name] = {each.id for each in adapter._data.db[name].find(filter)}
    return found


def empty(adapter: Any) -> None:
    """Delete all documents but the counter of sequence numbers, of which the adapter has a block."""
    for name in LAYOUTS:
        collection = getattr(adapter._data, name)
        ids = [id for id in collection if (name, id) != ("security", "sequence")]
        for at in range(0, len(ids), 100):  # a batch may have a time limit
            collection.delete_many(ids[at : at + 100])
