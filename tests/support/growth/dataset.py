"""A database of a given size, with documents, jobs in every state and locks."""

import random
import tempfile
from collections.abc import Iterable
from contextlib import ExitStack
from datetime import UTC, datetime
from functools import cached_property
from itertools import islice
from pathlib import Path
from typing import Any

import velocity
from support.backends import MONGODB, OWNERS, Backend, url_for
from support.store import Store
from velocity._core import engine
from velocity.py.api.queue.catalog import LOCKS
from velocity.py.api.queue.info import STATES

DAY = 86_400  # seconds: nothing expires or becomes due during a test
GROUPS = 10
BATCH = 1000  # documents in one write


def id_of(n: int) -> str:
    return f"u{n:06}"


def user(n: int) -> dict[str, Any]:
    at = datetime(2026, 1 + n % 12, 1 + n % 28, tzinfo=UTC)
    return {"n": n, "m": n, "group": n % GROUPS, "name": f"w{n}", "at": at, "tags": [n % 2, n % 3]}


def store_all(collection: Any, pairs: Iterable[Any], ttl: int | None = None) -> None:
    rest = iter(pairs)
    while batch := list(islice(rest, BATCH)):
        collection.insert_many(batch, ttl=ttl)
        print(end=" ", flush=True)  # progress, which renews the deadline in Worker.measure


class Dataset:
    """In `users`, `n` and `(group, n)` have indexes. `m` equals `n`, and has none.

    Attributes:
        n, id: The number and the id of a document that no earlier call has changed.
        ids: That id and another such id.
        new: An unused id or name.
        cleanup: Closed after the call has been measured.
    """

    def __init__(self, backend: Backend, root: Path, size: int, cold: bool) -> None:
        self.backend, self.size, self.cold = backend, size, cold
        self.directory = Path(tempfile.mkdtemp(dir=root))
        mode = "persistent" if cold else "memory-first"
        mode = mode if mode in backend.modes else backend.modes[-1]
        self._store = Store(mode, self.directory / "data", backend)
        self._store.verified = False
        self._profile, self.cleanup, self.n = None, ExitStack(), size // 2
        self.db = self._store.open(
            **{"cache_size": 100} if mode == "persistent" and not cold else {}
        )
        self.db.create_collection("other").put("a", {})
        self._fill_users()
        if "atomic" not in backend.lacks:
            self._fill_queue()
            self._fill_locks()
        if cold and backend.has_engine:
            self.db.compact()
        if backend.name in MONGODB:
            from support.growth.mongodb_profile import Profile  # requires pymongo

            self._profile = Profile(url_for("{name}", self._store.path))

    def _fill_users(self) -> None:
        users, draw = self.db.create_collection("users"), random.Random(1).randbytes
        users.create_index("n")
        users.create_index(["group", "n"])
        pairs = [(id_of(n), user(n) | {"data": draw(480)}) for n in range(self.size)]
        store_all(users, pairs[: self.size // 4], DAY)
        store_all(users, pairs[self.size // 4 :])

    def _fill_queue(self) -> None:
        queue = self.queue
        for state in ("done", "dead", "held", "ready"):
            queue.put("body", id=state)
        queue.put("body", id="delayed", delay=DAY)
        queue.claim(renew=False).done()
        queue.claim(renew=False).fail()
        queue.claim(renew=False)
        for state in STATES:
            self._multiply(queue._jobs, state)

    def _fill_locks(self) -> None:
        self.db.lock("held", lease=DAY).acquire(0, renew=False)
        self._multiply(self.db[LOCKS], next(iter(self.db[LOCKS])))

    def _multiply(self, jobs: Any, id: str) -> None:
        """Store copies of a job, which is much faster than to claim and settle each."""
        fields, numbers = jobs[id].fields, range(1, self.size // len(STATES))
        copies = ((f"{id}{n}", fields | {"sequence": fields["sequence"] + n}) for n in numbers)
        store_all(jobs, copies)

    @cached_property
    def queue(self) -> velocity.Queue:
        return self.db.queue("jobs", lease=DAY, keep=None)

    @property
    def is_used_up(self) -> bool:
        return self.n >= self.size - 100

    def advance(self) -> None:
        """Prepare for the next call. A cold database is reopened, which empties every cache."""
        if self.cold:
            self.db = self._store.reopen()
            vars(self).pop("queue", None)
            self.db["other"].get("a")  # allocates the cache of index pages, whose size is fixed
        self.users = self.db["users"]
        self.n += 1
        self.id, self.new = id_of(self.n), f"new{self.n:06}"
        self.ids = [self.id, id_of(self.n - self.size // 2)]

    @property
    def port(self) -> int:
        """The TCP port of the server, or 0 if the handle is not a TCP client."""
        if self._profile:
            return self._profile.router_port
        if (owner := OWNERS.get(self.db)) is None:
            return 0
        cluster = owner.config.cluster
        servers = owner._backend.admin.servers
        address = cluster.listen if cluster else next(iter(servers)).addresses[0]
        return 0 if address.startswith("unix:") else int(address.rpartition(":")[2])

    def examined(self) -> int:
        """Return a running total of the documents examined."""
        return engine.work_examined() + (self._profile.examined() if self._profile else 0)

    def close(self) -> None:
        if self._profile:
            self._profile.close()
        self._store.finish()
