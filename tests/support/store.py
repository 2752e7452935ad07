"""Manages one database under test, and runs the common checks at the end."""

import shutil
import weakref
from contextlib import ExitStack
from pathlib import Path

import velocity
from support.backends import EMBEDDED, OWNERS, Backend


class Store:
    """One directory (none for memory-only) and the databases opened on it."""

    def __init__(self, mode: str, path: Path, backend: Backend = EMBEDDED) -> None:
        self.mode = mode
        self.path = path
        self.backend = backend
        self.durable = mode != "memory-only"
        self.verified = True  # a test that corrupts the files on purpose sets this to False
        self._open = []
        self._async_servers = ExitStack()
        self._settings = {}

    def settings(self, **more):
        settings = {"storage_mode": self.mode}
        if self.durable:
            settings["data_dir"] = str(self.path)
        if self.mode == "persistent":
            settings["cache_size"] = 1
        return settings | more

    def open(self, **more):
        self._settings = more
        with ExitStack() as servers:
            endpoint = servers.enter_context(self.backend.deploy(self.settings(**more)))
            db = endpoint.open()
            if endpoint.has_servers:
                close_together(db, endpoint.owner, servers.pop_all())
        self._open.append(db)
        return db

    def open_async(self, **more):
        """As velocity.aio.open. The servers of the database run until the store is closed."""
        deployed = self.backend.deploy(self.settings(**more))
        return self._async_servers.enter_context(deployed).open_async()

    def close(self):
        while self._open:
            db = self._open.pop()  # keeps it alive: its close() may refer to it weakly
            db.close()
        self._async_servers.close()

    def flush(self):
        for db in self._open:
            db.flush()

    def reopen(self, db=None, **more):
        """Close all open handles, including `db`, and reopen with the same settings by default."""
        assert db is None or db in self._open
        assert self.durable, "memory-only keeps nothing"
        self.close()
        return self.open(**(more or self._settings))

    def verify(self):
        report = velocity.verify(str(self.path))
        assert report.ok, report.errors
        assert report.errors == []
        return report

    def finish(self):
        try:
            self.close()
            if self.durable and self.verified and (self.path / "MANIFEST").exists():
                self.verify()
        finally:
            shutil.rmtree(self.path.parent, ignore_errors=True)
            self.backend.discard(self.path)


def close_together(db, owner, servers: ExitStack) -> None:
    """Stop the servers when db is closed or collected, so that the directory can be opened again."""
    OWNERS[db] = owner
    stop = weakref.finalize(db, servers.close)
    stop.atexit = False
    original = weakref.WeakMethod(db.close)  # no cycle: db is collected with its last reference

    def close():
        close_handle = original()
        OWNERS.pop(close_handle.__self__, None)
        try:
            close_handle()
        finally:
            stop()

    db.close = close


def emptied(db, name, schema=None):
    """An empty collection, for each example of a Hypothesis test: they share one fixture."""
    collection = db.create_collection(name, schema, if_not_exists=True)
    collection.clear()
    return collection


def contents(collection) -> dict[str, tuple[int, dict]]:
    """Return id -> (version, fields) from a scan, cross-checked against the other read methods."""
    found = {doc.id: (doc.version, doc.fields) for doc in collection.scan()}
    assert list(found) == sorted(found, key=str.encode)
    assert len(collection) == len(found) == collection.count()
    assert set(collection) == found.keys()
    many = collection.get_many(list(found))
    assert {doc.id: (doc.version, doc.fields) for doc in many} == found
    return found
