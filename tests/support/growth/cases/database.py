"""The methods of a database."""

from support.growth.case import Case, drain
from support.growth.cases.collection import NEW, PAGES, VISIT, Atomic, Indexed, ten
from support.growth.counts import SCAN, STREAM
from support.growth.dataset import Dataset
from velocity import BatchOperation, Compare, Query


def double(n: int) -> int:
    return 2 * n


def leave_one_write(d: Dataset) -> None:
    """Otherwise the write buffer has as much of the load as the background checkpoint has left."""
    d.db.compact()
    d.users.put(d.id, NEW)


def memoize(d: Dataset) -> bool:
    cached = d.db.memoize(collection="users")(double)
    return cached(d.n) == cached(d.n)


def full_backup_then_write(d: Dataset) -> None:
    d.db.backup(d.directory / "full")
    d.users.put(d.new, NEW)


CASES = {
    "collection": Case(lambda d: d.db.collection("users").name),
    "list_collections": Case(lambda d: d.db.list_collections()),
    "snapshot": Case(lambda d: d.db.snapshot().close() is None, needs=("snapshots",)),
    "create_collection": Case(
        lambda d: d.db.create_collection(d.new).name,
        before=lambda d: d.cleanup.callback(d.db.drop_collection, d.new),
    ),
    "rename_collection": Case(
        lambda d: d.db.rename_collection("users", d.new) is None,
        before=lambda d: d.cleanup.callback(d.db.rename_collection, d.new, "users"),
    ),
    "drop_collection": Case(lambda d: not d.db.drop_collection("users"), SCAN, destructive=True),
    "batch": Case(lambda d: d.db.batch([BatchOperation("put", "users", id, NEW) for id in d.ids])),
    "batch filter": Atomic(
        lambda d: all(d.db.batch([BatchOperation("update", "users", fields=VISIT, filter=ten(d))])),
        indexed=True,
    ),
    "transact": Atomic(
        lambda d: (
            d.db.transact(
                [Compare("users", d.id, exists=True)], [BatchOperation("put", "users", d.id, NEW)]
            ).succeeded
        )
    ),
    "transaction": Atomic(lambda d: d.cleanup.enter_context(d.db.transaction())),
    "run_transaction": Atomic(
        lambda d: d.db.run_transaction(lambda tx: tx.update("users", d.id, VISIT))
    ),
    "query": Indexed(lambda d: d.db.query(Query("users", {"group": 1}, "n", 10))),
    "memoize": Case(memoize),
    "queue": Atomic(lambda d: d.db.queue("jobs")),
    "lock": Atomic(lambda d: d.db.lock(d.new)),
    "list_queues": Atomic(lambda d: d.db.list_queues()),
    "config": Case(lambda d: d.db.config),
    "capabilities": Case(lambda d: d.db.capabilities),
    "owner": Case(lambda d: d.db.owner != 0),
    "cluster": Case(lambda d: d.db.cluster.members()),
    "closed": Case(lambda d: not d.db.closed),
    "close": Case(lambda d: d.db.close() is None, SCAN, before=leave_one_write, destructive=True),
    "stats": Case(lambda d: d.db.stats()),
    "health": Case(lambda d: d.db.health().checks),
    "calls": Case(lambda d: d.db.calls() is not None),
    "slow_queries": Case(lambda d: d.db.slow_queries() is not None),
    "metrics": Indexed(lambda d: drain(d.db.metrics().collect())),
    "flush": Case(lambda d: d.db.flush() is None, before=lambda d: d.users.put(d.id, NEW)),
    # It keeps a segment in memory, and both databases are smaller than the largest segment.
    "compact": Case(
        lambda d: d.db.compact() >= 0, SCAN | {"memory"}, before=lambda d: d.users.delete(d.id)
    ),
    "refresh": Case(lambda d: d.db.refresh() is None),
    "backup": Case(lambda d: d.db.backup(d.directory / "full"), STREAM, PAGES, needs=("backup",)),
    "backup incremental": Case(
        lambda d: d.db.backup(d.directory / "later", d.directory / "full"),
        frozenset({"disk_bytes"}),  # it reads the newest segment, which is a share of the log
        PAGES,
        before=full_backup_then_write,
        needs=("backup", "directory"),
    ),
}
