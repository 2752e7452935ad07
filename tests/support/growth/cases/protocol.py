"""The internal methods, which exist only in the wire protocol. Each case sends its own directly."""

from contextlib import closing
from typing import Any

from support.growth.case import Case
from support.growth.cases.collection import NEW, ONE_SLICE, PAGES, Atomic, ten
from support.growth.counts import STREAM
from support.growth.dataset import DAY, Dataset
from velocity.py.api.methods import METHODS
from velocity.py.api.queue.arguments import SECOND, job_fields
from velocity.py.api.queue.events import DONE
from velocity.py.client.pool import DedicatedConnection

LEASE = DAY * SECOND


def send(d: Dataset, name: str, collection: Any, *args: Any) -> Any:
    return d.db._backend.call(name, collection, *args)


def session(d: Dataset) -> Any:
    """Return a function that sends calls on one new connection."""
    connection = d.cleanup.enter_context(closing(DedicatedConnection()))
    return lambda name, collection, *args, **kwargs: d.db._backend.send(
        METHODS[name], collection, args, kwargs, connection
    )


def open_cursor(d: Dataset) -> Any:
    call = session(d)
    query = {"filter": {}, "sort": "n", "limit": None, "offset": 0, "fields": None}
    assert call("open_cursor", d.users, batch_size=10, **query)
    return call


def open_snapshot(d: Dataset) -> Any:
    call = session(d)
    assert call("snapshot", None, b"client", [])
    return call


def read_backup(d: Dataset) -> bool:
    call = session(d)
    call("backup", None, None)
    return sum(map(len, iter(lambda: call("read_backup", None)[0], b""))) > d.size


def claim(d: Dataset) -> tuple[str, int]:
    """Return the id and the token of a claimed job."""
    job = d.queue.claim(renew=False)
    return job.id, job._token


def commit(d: Dataset) -> list[int]:
    return send(d, "commit", None, [["put", ["users", d.users._number], d.id, NEW, None, None]])


def revalidate(d: Dataset) -> list[int]:
    users, searches = ["users", d.users._number], [["count", 0, ten(d), 10]]
    condition = ["unchanged", users, None, {"written": [], "searches": searches}, None, None]
    return send(d, "revalidate", None, [condition, ["put", users, d.new, NEW, None, None]])


CASES = {
    "scan_page": Case(lambda d: send(d, "scan_page", d.users, b"u", None, False, 10, False)[0]),
    "first_match": Case(lambda d: send(d, "first_match", d.users, ten(d), "n"), indexed=True),
    "level": Case(lambda d: send(d, "level", d.users) >= 0),
    "open_cursor": Case(open_cursor, bounds=ONE_SLICE),
    "read_cursor": Case(lambda d: d.prepared("read_cursor", d.users, number=1), before=open_cursor),
    "close_snapshot": Case(
        lambda d: d.prepared("close_snapshot", None) is None, before=open_snapshot
    ),
    "queue_put": Atomic(
        lambda d: send(d, "queue_put", d.queue.jobs, [[d.new, job_fields(1, "a", 0)]], 0, 0, 0)
    ),
    "queue_take": Atomic(
        lambda d: send(d, "queue_take", d.queue.jobs, [], 1, LEASE, 0, d.n, False, "w", True)[3]
    ),
    "queue_apply": Atomic(
        lambda d: send(d, "queue_apply", d.queue.jobs, DONE, [[*d.prepared, None]], 0, 0)[0],
        before=claim,
    ),
    "queue_enable": Atomic(
        lambda d: send(d, "queue_enable", d.queue.jobs, "rule", False) is None,
        needs=("atomic", "queue_rules"),
    ),
    "queue_wait": Atomic(lambda d: send(d, "queue_wait", d.queue.jobs, [], SECOND)),
    "queue_time": Atomic(lambda d: send(d, "queue_time", d.queue.jobs)),
    "commit": Atomic(commit),
    "revalidate": Case(revalidate, needs=("atomic", "queries_in_transactions"), indexed=True),
    "validate": Case(lambda d: send(d, "validate", d.users, "put", d.id, NEW, None)),
    "backfill": Case(lambda d: send(d, "backfill", d.users, d.id, {}, NEW)),
    "load": Case(
        lambda d: send(d, "load", d.users, [d.prepared]) is None, before=lambda d: d.users[d.id]
    ),
    "read_backup": Case(read_backup, STREAM, PAGES),
    "expire": Case(lambda d: send(d, "expire", None) is None),
}
