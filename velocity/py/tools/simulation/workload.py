"""A seeded sequence of calls from the method table, for the simulation and for real clusters."""

from collections import Counter
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import Any

from velocity._core.errors import CorruptionError, StorageError, UsageWarning, VelocityError
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import METHODS, Access, Target
from velocity.py.records.query import Query
from velocity.py.tools.simulation.arguments import JOBS, LOCKS, SCRATCH, Arguments

LEVELS = {JOBS: "strong", LOCKS: "quorum", SCRATCH: "strong"}

# The methods of the table that are not drawn, and why.
EXEMPT = {
    "scan_page": "a step of scan",
    "backfill": "a step of fill_defaults",
    "first_match": "a step of a typed claim",
    "level": "a step of consistency",
    "open_cursor": "a step of cursor",
    "read_cursor": "a step of cursor",
    "snapshot": "reads the replica between two entries, and adds none",
    "close_snapshot": "a step of snapshot",
    "commit": "a step of transaction",
    "revalidate": "a step of a transaction with queries",
    **dict.fromkeys(["queue", "lock"], "queue_workload.py and job_ledger.py draw their calls"),
    **{name: "a step of queue" for name, method in METHODS.items() if method.queue_verb},
    "import_file": "reads a file, and writes as a transaction does",
    "add_many": "calls insert_many",
    "run_transaction": "repeats a transaction",
    "rename_collection": "the workload finds its collections by name",
    "validate": "a step of transaction",
    "read_backup": "a step of backup",
    "backup": "only reads, and writes a file; snapshots use it",
    "expire": "only the leader proposes it",
    "close": "ends the run; restarts use it",
    "to_pandas": "reads the same columns as to_arrow",
    "export_file": "only reads, and writes a file",
}
# The methods that describe or maintain a whole node.
OF_A_NODE = (
    "calls", "cluster", "compact", "flush", "health", "metrics", "owner", "refresh", "slow_queries",
    "stats",
)  # fmt: skip
_WITHOUT_ARGUMENTS = (
    *OF_A_NODE, *(name for name, method in METHODS.items() if method.is_property), "__iter__",
    "__len__", "clear", "items", "keys", "list_collections", "popitem", "list_queues", "values",
)  # fmt: skip

Given = tuple[tuple[Any, ...], dict[str, Any]]


def _given(*args: Any, **kwargs: Any) -> Given:
    return args, kwargs


_ARGUMENTS: dict[str, Callable[[Arguments], Given]] = {
    **dict.fromkeys(_WITHOUT_ARGUMENTS, lambda a: _given()),
    **dict.fromkeys(
        ("get", "delete", "pop", "__contains__", "__getitem__", "__delitem__"),
        lambda a: _given(a.id()),
    ),
    **dict.fromkeys(("get_many", "delete_many"), lambda a: _given(a.ids())),
    **dict.fromkeys(("insert", "replace"), lambda a: _given(a.id(), a.fields(), ttl=a.ttl())),
    **dict.fromkeys(("insert_many", "put_many"), lambda a: _given(a.pairs(), ttl=a.ttl())),
    **dict.fromkeys(("setdefault", "__setitem__"), lambda a: _given(a.id(), a.fields())),
    **dict.fromkeys(("find", "explain"), lambda a: _given(a.filter(), a.sort(), a.limit())),
    **dict.fromkeys(("find_one", "find_one_and_delete"), lambda a: _given(a.filter(), a.sort())),
    "add": lambda a: _given(a.fields(), ttl=a.ttl()),
    "put": lambda a: _given(a.id(), a.document(), ttl=a.ttl()),
    "update": lambda a: _given(a.id(), a.update(), ttl=a.ttl()),
    "compare_and_swap": lambda a: _given(a.id(), {"state": a.state()}, a.fields(), ttl=a.ttl()),
    "scan": lambda a: _given("d", reverse=a.flag(), limit=a.limit()),
    "count": lambda a: _given(a.filter()),
    "distinct": lambda a: _given("rank", a.filter()),
    "aggregate": lambda a: _given(a.pipeline()),
    "cursor": lambda a: _given(a.filter(), sort=a.sort(), limit=a.limit(), batch_size=3),
    "aggregate_cursor": lambda a: _given(a.pipeline(), batch_size=3),
    "search": lambda a: _given(a.state()),
    "find_one_and_update": lambda a: _given(
        a.filter(), a.update(), a.sort(), a.flag(), a.flag(), ttl=a.ttl()
    ),
    "update_where": lambda a: _given(a.filter(), a.update(), limit=a.limit(), upsert=a.flag()),
    "delete_where": lambda a: _given(a.filter(), limit=a.limit()),
    "column": lambda a: _given("rank", a.filter()),
    "to_arrow": lambda a: _given(["state"], a.filter()),
    "migrate_types": lambda a: _given(a.one_of({}, {"n": "decimal"}, {"state": "date"})),
    "evolve": lambda a: _given(a.schema()),
    "create_index": lambda a: _given(*a.index()),
    "drop_index": lambda a: _given(a.index()[-1]),
    "collection": lambda a: _given(a.collection()),
    "create_collection": lambda a: _given(SCRATCH, a.schema(), consistency=LEVELS[SCRATCH]),
    "drop_collection": lambda a: _given(SCRATCH),
    "batch": lambda a: _given(a.operations()),
    "transact": lambda a: _given([a.comparison()], a.operations(), a.operations()),
    "query": lambda a: _given(Query(a.collection(), a.filter())),
}


def _transaction(a: Arguments, db: VelocityDB) -> None:
    read, written, update, fields, searches = a.id(), a.id(), a.update(), a.fields(), a.flag()
    with db.transaction() as transaction:
        if transaction.get(JOBS, read) is not None:
            transaction.update(JOBS, read, update)
        if searches:
            transaction.count(LOCKS)
            transaction.find(JOBS, a.filter(), sort=a.sort(), limit=a.limit())
            list(transaction.scan(JOBS, "d1", limit=a.limit()))
        transaction.put(LOCKS, written, fields)


def _watch(a: Arguments, db: VelocityDB) -> None:
    with db[a.collection()].watch({"state": a.state()}) as watch:
        watch.next(0)


def _memoize(a: Arguments, db: VelocityDB) -> None:
    id, result = a.id(), a.random.random()
    with suppress(UsageWarning):  # a fault has prevented the write, and warnings are errors
        db.memoize(ttl=1, collection=LOCKS)(lambda id: result)(id)


def _put_arrow(a: Arguments, db: VelocityDB) -> None:
    """Copy rows between collections."""
    source, target = db[a.collection()], db[a.collection()]
    target.put_arrow(source.to_arrow(["_id", "state", "serial"], {"state": a.state()}))


def _load(a: Arguments, db: VelocityDB) -> None:
    """Copy documents between collections."""
    source, target = db[a.collection()], db._handle(a.collection())
    db._backend.load(target, [each for each in source.get_many(a.ids()) if each is not None])


# The methods whose use takes more than one call.
_SCENARIOS = {
    "transaction": _transaction, "watch": _watch, "memoize": _memoize, "put_arrow": _put_arrow,
    "load": _load,
}  # fmt: skip
_LAZY = "scan", "cursor", "aggregate_cursor", "__iter__", "keys", "values", "items"
DRAWN = sorted({*_ARGUMENTS, *_SCENARIOS})

# Relative frequencies. Other writes have WRITE_WEIGHT, and the remaining methods 1.
WRITE_WEIGHT = 3
_WEIGHTS = {
    "find_one_and_update": 24, "update": 14, "update_where": 14, "put_many": 12, "batch": 8,
    "transact": 8, "find_one_and_delete": 6, "create_index": 6, "aggregate": 4, "search": 3,
    "clear": 1, "drop_collection": 1, "migrate_types": 1,
}  # fmt: skip


def create_collections(db: VelocityDB) -> None:
    """Create the collections that a Workload uses."""
    for name, level in LEVELS.items():
        create = db._create_legacy if name == SCRATCH else db.create_collection  # to migrate it
        create(name, consistency=level)


class Workload:
    """The calls of one seed, except those of the methods in `without`.

    Attributes:
        completed: The number of calls that have returned, by method.
        rejected: The number of calls that have raised an error, by its class name.
    """

    def __init__(self, seed: int, without: Collection[str] = ()) -> None:
        self._arguments = Arguments(seed)
        deck = [name for name in DRAWN if name not in without for _ in range(_weight(name))]
        self._names = self._arguments.shuffled(deck)
        self.completed: Counter[str] = Counter()
        self.rejected: Counter[str] = Counter()

    def call(self, db: VelocityDB) -> None:
        """Make the next call. Only errors that indicate a damaged node are raised."""
        name = next(self._names)
        try:
            self._invoke(name, db)
        except CorruptionError, StorageError:
            raise
        except (VelocityError, ImportError) as error:  # columns need optional packages
            self.rejected[type(error).__name__] += 1
        else:
            self.completed[name] += 1

    def _invoke(self, name: str, db: VelocityDB) -> None:
        arguments, method = self._arguments, METHODS[name]
        if name in _SCENARIOS:
            _SCENARIOS[name](arguments, db)
            return
        args, kwargs = _ARGUMENTS[name](arguments)
        handle = db if method.target is Target.DATABASE else db[arguments.collection()]

        def invoke(*args: Any, **kwargs: Any) -> None:
            result = method.invoke(handle, *args, **kwargs)
            if name in _LAZY:
                list(result)

        arguments.call(invoke, args, kwargs)


def _weight(name: str) -> int:
    return _WEIGHTS.get(name, WRITE_WEIGHT if METHODS[name].access is Access.WRITE else 1)
