"""Compares a database with its manifest, before and after this release writes to it."""

import json
import warnings
from functools import partial
from pathlib import Path
from typing import Any

import pytest

import velocity
from support.releases import memoized, queue_rules, queue_slots, queues
from support.releases.legacy import check_native_values
from support.releases.manifests import decode, definition_in, fingerprint, row_of, rows_in, state_of
from support.waiting import DEADLINE
from velocity import Collection, VelocityDB
from velocity._core.usage import unchecked

MODES = ["memory-first", "hybrid", "persistent"]
# By their keys in a manifest.
QUEUE_CHECKS = {"queues": queues, "queue_rules": queue_rules, "queue_slots": queue_slots}
PROBE = "new in this release"  # the id of the document that is inserted into each collection


def verify(path: Path) -> None:
    report = velocity.verify(path)
    assert report.ok, report.errors
    assert report.records > 0


def run_query(collection: Collection, method: str, arguments: dict) -> Any:
    """Return the result of a call in the form that a manifest has."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", velocity.UsageWarning)  # queries mix types on purpose
        result = getattr(collection, method)(**arguments)
    if method in ("find", "search"):
        return [each.id for each in result]
    if method == "find_one":
        return result and result.id
    if method == "column":  # its rows are unordered
        return sorted(json.dumps(fingerprint(each)) for each in result.tolist())
    if method == "aggregate":
        return fingerprint(result)
    return result


class ExpectedDatabase:
    """The contents that a manifest describes, kept up to date with the writes of the checks."""

    def __init__(self, manifest: dict) -> None:
        self.manifest = manifest
        self.collections = dict(manifest.get("collections", {}))
        self.rows = {name: rows_in(state) for name, state in self.collections.items()}
        self._probed: list[str] = []

    def check_directory(self, path: Path) -> None:
        """Use a directory in every durable mode, starting with the one that wrote it."""
        verify(path)
        if self.manifest.get("readers"):
            self._check_read_only(path)
            self._check_repair(path)
        first = MODES.index(self.manifest["mode"])
        modes = MODES[first:] + MODES[:first]
        steps = self.check_and_write, self.check_and_compact, self._check_after_compaction
        for mode, step in zip(modes, steps):
            with velocity.open(path, storage_mode=mode, **self.manifest.get("settings", {})) as db:
                step(db)
        verify(path)

    def check_and_write(self, db: VelocityDB) -> None:
        """Check everything in the manifest, and write to each collection and to a new one."""
        self.check_contents(db)
        self.check_queries(db)
        self._check_removed(db)
        if "changes" in self.manifest:
            self._check_change_stream(db)
        if "memoized" in self.manifest:
            memoized.check_results(db, self.manifest["memoized"])
            for name in memoized.COLLECTIONS:
                db[name].delete_many(set(db[name]) - self.rows[name].keys())
        if "memoized functions" in self.manifest:
            memoized.check_functions(db)
        if "names" in self.manifest:
            assert sorted(db.list_collections()) == self.manifest["names"]
        for name, id, revision, matches in self.manifest.get("revisions", ()):
            condition = velocity.Compare(name, id, expected_revision=revision)
            assert db.transact([condition], []).succeeded == matches
        for key, checks in QUEUE_CHECKS.items():
            if key in self.manifest:
                checks.check_and_work(db, self.manifest[key])
        self.check_constraints(db)
        self.check_contents(db)
        for name, rows in self.rows.items():
            self._insert_probe(db[name])
            if rows:
                self._update_first(db[name])
        self._create_collection(db)

    def check_and_compact(self, db: VelocityDB) -> None:
        """Check a database that was reopened after `check_and_write`, and compact it."""
        self.check_contents(db)
        for name in self._probed:
            assert db[name].delete(PROBE), name
        self._probed.clear()
        self.check_queries(db)
        db.compact()
        self.check_contents(db)

    def check_contents(self, db: VelocityDB) -> None:
        for name in self.collections:
            self.check_collection(db, name)
        for name, (count, version, fields) in self.manifest.get("everywhere", {}).items():
            current = (each for each in db[name].scan() if each.version == version)
            assert sum(fields.items() <= dict(each).items() for each in current) == count, name

    def check_collection(self, db: VelocityDB, name: str) -> None:
        state, expected = state_of(db[name]), self.collections[name]
        assert definition_in(state) == definition_in(expected), name
        if "shard" in expected:
            assert state.get("shard") == expected["shard"], name
        rows = rows_in(state)
        assert len(db[name]) == len(rows), name
        if name in self._probed:
            assert rows.pop(PROBE, None), name
        assert not rows.keys() - self.rows[name].keys(), name
        for id, row in self.rows[name].items():
            assert rows.get(id) == row, name

    def check_queries(self, db: VelocityDB) -> None:
        for name, method, arguments, expected in self.manifest.get("questions", ()):
            assert run_query(db[name], method, decode(arguments)) == expected, (
                name,
                method,
                arguments,
            )

    def check_constraints(self, db: VelocityDB) -> None:
        for name, fields, error in self.manifest.get("refused", ()):
            with pytest.raises(getattr(velocity, error)):
                db[name].insert("refused", decode(fields))

    def _check_read_only(self, path: Path) -> None:
        with velocity.open(path, read_only=True) as db:
            self.check_contents(db)
            self.check_queries(db)

    def _check_repair(self, path: Path) -> None:
        """Check that `repair`, which has its own reader, finds everything."""
        repaired = f"{path} repaired"
        assert velocity.repair(path, repaired).lost == []
        with velocity.open(repaired) as db:
            self.check_contents(db)

    def _check_after_compaction(self, db: VelocityDB) -> None:
        self.check_contents(db)
        self.check_queries(db)
        assert db.health().ok
        check_native_values(db)

    def _check_removed(self, db: VelocityDB) -> None:
        for name in self.manifest.get("absent", ()):
            assert name not in db.list_collections()
        for name, ids in self.manifest.get("expired", {}).items():
            for id in ids:
                assert id not in db[name]
                assert db[name].get(id) is None

    def _check_change_stream(self, db: VelocityDB) -> None:
        recorded = self.manifest["changes"]
        with db[recorded["collection"]].watch(since=recorded["since"]) as changes:
            for expected in recorded["events"]:
                event = changes.next(timeout=DEADLINE)
                assert event is not None, expected
                fields = None if event.document is None else fingerprint(event.document.fields)
                actual = [
                    event.kind,
                    event.id,
                    event.version,
                    event.sequence,
                    event.position,
                    fields,
                ]
                assert actual == expected

    def _insert_probe(self, collection: Collection) -> None:
        name = collection.name
        fields = decode(self.manifest.get("probes", {}).get(name, {"object": [["probe", 1]]}))
        defaults = decode(self.manifest.get("filled", {}).get(name, {"object": []}))
        assert collection.insert(PROBE, fields) == 1
        self._probed.append(name)
        stored = collection[PROBE].fields
        for field, value in (defaults | fields).items():
            assert stored.get(field) == value, (name, field)

    def _update_first(self, collection: Collection) -> None:
        """Update a document with its own fields."""
        rows = self.rows[collection.name]
        old = next(iter(rows.values()))
        fields = collection[old.id].fields  # earlier releases stored any field `_id`
        update = partial(unchecked, collection.update) if "_id" in fields else collection.update
        assert update(old.id, fields) == old.version + 1
        new = row_of(collection[old.id])
        assert new.modified > old.modified
        assert new == old._replace(version=old.version + 1, modified=new.modified)
        rows[old.id] = new

    def _create_collection(self, db: VelocityDB) -> None:
        collection = db.create_collection("made by this release")
        collection.create_index("n", unique="backend" not in self.manifest)
        collection.put("one", {"n": 1})
        state = state_of(collection)
        self.collections[collection.name] = state
        self.rows[collection.name] = rows_in(state)
