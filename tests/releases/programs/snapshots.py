"""A Document is a mapping and a snapshot; it is copied and pickled with its version and times."""

import copy
import json
import pickle
from datetime import UTC, datetime

import velocity

with velocity.open() as db:
    users = db.create_collection("users")
    fields = {
        "name": "Ann",
        "tags": ["a", {"deep": [1]}],
        "when": datetime(2024, 1, 2, tzinfo=UTC),
        "raw": b"\0",
    }
    users.put("ann", fields, ttl=3600)
    doc = users["ann"]
    users.put("ann", {"name": "other"})
    assert doc.id == "ann" and doc.version == 1 and doc["name"] == "Ann"
    assert doc.created <= doc.modified < doc.expires and doc.staleness == 0.0
    assert (
        doc.get("name") == "Ann"
        and doc.get(name="none", default=7) == 7
        and doc.get("none") is None
    )
    assert "tags" in doc and "other" not in doc and len(doc) == 4 and list(doc) == list(fields)
    assert doc.fields == dict(doc) == doc.to_dict() == fields and {**doc} == fields
    assert (
        list(doc.keys()) == list(fields)
        and list(doc.values()) == list(fields.values())
        and dict(doc.items()) == fields
    )
    for same in copy.copy(doc), copy.deepcopy(doc), pickle.loads(pickle.dumps(doc)):
        assert same == doc and (same.id, same.version, same.modified) == (
            doc.id,
            doc.version,
            doc.modified,
        )
        assert (same.created, same.expires) == (doc.created, doc.expires)
    doc.fields["name"] = "changed"
    doc.to_dict()["tags"].append("changed")
    assert (
        doc["name"] == "Ann"
        and users.get("ann")["name"] == "other"
        and doc.to_dict()["tags"] == fields["tags"]
    )
    own = velocity.Document("new", {"a": 1})
    assert own["a"] == 1 and own.id == "new" and own.expires is None
    match doc:
        case {"name": name}:
            assert name == "Ann"
    assert json.dumps(users["ann"].fields) == '{"name": "other"}'
