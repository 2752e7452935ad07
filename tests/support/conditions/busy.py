"""busy: another client keeps writing, and empties and refills a collection in large commits."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count

import velocity
from support.conditions.condition import WithOwnCollection
from support.proxies import COLLECTIONS
from support.waiting import DEADLINE, eventually
from velocity import BatchOperation

LARGE = [(f"d{n}", {"n": n, "bytes": bytes(500)}) for n in range(1000)]  # half of the cache
PAUSE = 0.002  # seconds between small writes, which leaves most of the CPU to the test
# With these needs, a test sees the writes to other documents of its collection.
OBSERVANT = {"change_count", "watch"}
# The test may have dropped the collection, or given it a schema or a unique index.
REFUSALS = (velocity.NotFoundError, velocity.SchemaError, velocity.UniqueError)


class Busy(WithOwnCollection):
    """Just before the test's call, the writer begins to empty its own collection and to refill it.

    In the collection that the test last used, the writer inserts and deletes a document in one
    batch. That changes the collection and its indexes, but no read may ever return the document.
    It leaves that out while a watch would notice.
    """

    _writing = _used = None

    def open(self):
        db = super().open()
        self._other = self.endpoint.open() if self.endpoint.host else self.db
        self._own = self._other.create_collection(self.OWN, if_not_exists=True)
        self._stop, self._due = threading.Event(), threading.Event()
        self._using = threading.Lock()
        self._thread = ThreadPoolExecutor(1)
        self._writing = self._thread.submit(self._write)
        return db

    def close(self):
        if writing := vars(self).pop("_writing", None):
            self._stop.set()
            try:
                writing.result(DEADLINE)
            finally:
                self._thread.shutdown(wait=False)
                if self._other is not self.db:
                    self._other.close()

    def impose(self, proxy, name):
        if isinstance(proxy, COLLECTIONS) and OBSERVANT.isdisjoint(self.needs):
            self._used = proxy._target.name
        if name == "watch" or self.could_overrun_a_watch:
            return True  # with small writes only
        self._due.set()
        eventually(lambda: not self._due.is_set() or self._writing.done(), every=0.0005)
        return True

    def call(self, proxy, name, args, kwargs):
        if name == "watch":
            with self._using:
                return super().call(proxy, name, args, kwargs)
        return super().call(proxy, name, args, kwargs)

    def _write(self):
        for n in count():
            if self._stop.is_set():
                return
            if self._due.wait(PAUSE):
                self._due.clear()
                self._own.clear()
                self._own.put_many(LARGE)
            self._own.put("small", {"n": n})
            with self._using, suppress(*REFUSALS):
                if (name := self._used) and not self.watches:
                    put = BatchOperation("put", name, id=self.OWN, fields={"n": -1})
                    self._other.batch([put, BatchOperation("delete", name, id=self.OWN)])
