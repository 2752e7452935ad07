"""Every writing method of the method table, for a collection that is renamed under its caller."""

import itertools
from contextlib import suppress
from functools import partial

import pytest

from support.proxies import without_proxies
from velocity import BatchOperation, ConfigError, NotFoundError, Schema
from velocity.backend import METHODS, Access, Record, make_documents
from velocity.py.api.handles import ProxyCollection
from velocity.py.external.pending import PENDING, metadata_of

INC = {"$inc": {"n": 10}}
LEASE = 7200 * 10**9


class Subject:
    """A client's handles of a queue that also has the documents "a" and "b"."""

    def __init__(self, db, name):
        self.db, self.name, self.queue = db, name, db.queue(name, lease=3600)
        self.c = db[name]
        self.c.create_index("n")
        self.fill()

    def fill(self):
        self.c.clear()
        self.c.put_many({"a": {"n": 1}, "b": {"n": 2}})
        self.queue.put("held", id="held")
        self.job = self.queue.claim(renew=False)
        self.queue.put("ready", id="ready")

    def bare_handle(self):
        """The handle that the backend's primitives take."""
        handle = without_proxies(self.c)
        return handle._inner if type(handle) is ProxyCollection else handle

    def load(self, expires):
        self.c._backend.load(
            self.bare_handle(), make_documents([Record("a", {}, 7, 1, 1, expires)])
        )

    def configure(self):
        try:
            self.queue.configure(backoff=1)
        except ConfigError:  # the backend has no rules
            self.queue.put("instead")

    def deletions(self):
        return [BatchOperation("delete", self.name, id) for id in "ab"]

    def in_transaction(self, work):
        with self.db.transaction() as tx:
            work(tx)

    def output(self, stage):
        self.c.aggregate([{"$match": {"n": 1}}, {"$set": {"n": 5}}, {stage: self.name}])


# Each key is a method's name, and optionally a variant.
BY_HANDLE = {
    "add": lambda s: s.c.add({}),
    "add_many": lambda s: s.c.add_many([{}, {}]),
    "insert": lambda s: s.c.insert("c", {}),
    "insert_many": lambda s: s.c.insert_many({"c": {}, "d": {}}),
    "put": lambda s: s.c.put("a", {}),
    "put_many": lambda s: s.c.put_many({"a": {}, "c": {}}),
    "replace": lambda s: s.c.replace("a", {}),
    "update": lambda s: s.c.update("a", INC),
    "update pipeline": lambda s: s.c.update("a", [{"$set": {"m": "$n"}}]),
    "update upsert": lambda s: s.c.update("c", INC, upsert=True),
    "delete": lambda s: s.c.delete("a"),
    "delete_many": lambda s: s.c.delete_many(["a", "b"]),
    "delete_many one": lambda s: s.c.delete_many(["a"]),
    "compare_and_swap": lambda s: s.c.compare_and_swap("a", {"n": 1}, {"n": 5}),
    "__setitem__": lambda s: s.c.__setitem__("a", {}),
    "__delitem__": lambda s: s.c.__delitem__("a"),
    "pop": lambda s: s.c.pop("a", None),
    "popitem": lambda s: s.c.popitem(),
    "setdefault": lambda s: s.c.setdefault("c", {}),
    "clear": lambda s: s.c.clear(),
    "find_one_and_update": lambda s: s.c.find_one_and_update({"n": 1}, INC),
    "find_one_and_delete": lambda s: s.c.find_one_and_delete({"n": 1}),
    "update_where": lambda s: s.c.update_where({"n": {"$gt": 0}}, INC),
    "delete_where": lambda s: s.c.delete_where({"n": {"$gt": 0}}),
    "aggregate $out": lambda s: s.output("$out"),
    "aggregate $merge": lambda s: s.output("$merge"),
    "backfill": lambda s: s.c._backfill("a", {}, {"m": 0}),
    "load": lambda s: s.load(expires=0),
    "load expired": lambda s: s.load(expires=2),
    "evolve": lambda s: s.c.evolve(Schema().add_field("m", "int", default=0)),
    "create_index": lambda s: s.c.create_index("m"),
    "drop_index": lambda s: s.c.drop_index("n_1"),
    "queue_put": lambda s: s.queue.put("more"),
    "queue_take": lambda s: s.queue.claim(renew=False),
    "queue_apply": lambda s: s.job.done(),
    "queue_enable": lambda s: s.configure(),
    "queue cancel": lambda s: s.queue.cancel("ready"),
    "queue purge": lambda s: s.queue.purge(),
    "commit": lambda s: s.c._backend.apply([("delete", s.bare_handle(), "a", None, None, None)]),
    "put_arrow": lambda s: s.c.put_arrow(pytest.importorskip("pyarrow").table({"_id": ["c"]})),
}
BY_NAME = {
    "batch": lambda s: s.db.batch(s.deletions()),
    "transact": lambda s: s.db.transact(then=s.deletions()),
    "transaction": lambda s: s.in_transaction(lambda tx: tx.delete(s.name, "a")),
    "transaction job": lambda s: s.in_transaction(lambda tx: tx.done(s.job)),
    "run_transaction": lambda s: s.db.run_transaction(
        lambda tx: tx.count(s.name) and tx.delete(s.name, "a")
    ),
    "drop_collection": lambda s: s.db.drop_collection(s.name),
    "rename_collection": lambda s: s.db.rename_collection(s.name, f"{s.name} moved"),
}
WRITES = BY_HANDLE | BY_NAME

# These take no existing collection, or write only through the methods above.
_INDIRECT = {"create_collection", "expire", "import_file", "lock", "memoize", "revalidate"}
_INDIRECT |= {"migrate_types"}  # it rejects a queue, which the subject is
_WRITING = {name for name, method in METHODS.items() if method.access is Access.WRITE}
assert {key.split()[0] for key in WRITES} == _WRITING - _INDIRECT | {"aggregate"}


def state(collection):
    documents = {each.id: (each.version, each.to_dict()) for each in collection.scan()}
    return documents, collection.schema, [each.name for each in collection.indexes]


def rename_at_each_step(db, other, write, before_step):
    """Let `other` rename the collection before each step of a write through `db`, in turn.

    `before_step(action)` is a context manager, in which `db` calls `action` before each step.
    """
    subject = Subject(db, f"{write} 0")
    for step in itertools.count():
        archive, before, archived = f"{subject.name} archive", state(subject.c), []
        action = partial(_rename, other, subject.name, archive, itertools.count(-step), archived)
        succeeded = False
        with before_step(action), suppress(NotFoundError):
            WRITES[write](subject)
            succeeded = True
        if not archived:
            assert succeeded and step > 0
            return
        assert [state(other[archive])] == archived, f"step {step}: a write followed the rename"
        applied = archived != [before] or subject.name in other  # $out creates a missing target
        assert succeeded == applied, f"step {step}: the outcome is misreported"
        assert not metadata_of(other._backend.catalog_entry(archive)).get(PENDING)
        if succeeded:
            subject = Subject(db, f"{write} {step + 1}")
        else:
            other.rename_collection(archive, subject.name)
            subject.fill()


def _rename(db, name, archive, countdown, archived):
    if next(countdown) == 0 and name in db:
        db.rename_collection(name, archive)
        archived.append(state(db[archive]))
