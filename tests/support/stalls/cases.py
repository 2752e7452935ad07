"""The calls whose stalls are measured: those of the growth tests, and the largest form of each."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice, repeat
from typing import Any

from support.container import greedy
from support.container.greedy import IN_PYTHON, Changing, in_transaction, pipeline
from support.growth import cases as growth
from support.growth.case import Case
from support.growth.cases.collection import NEW, VISIT
from support.growth.cases.protocol import send
from support.growth.dataset import store_all
from support.stalls.dataset import EVENTUAL, Dataset
from support.threads import repeating
from support.waiting import DEADLINE, eventually

BATCH_SIZE = 1000
PAIRS_MAX = 300_000  # that fit an entry of the Raft log
UNINDEXED = {"m": {"$gte": 0}}
COMPUTED = {"$expr": {"$gte": ["$m", 0]}}  # only the receiving node evaluates it
LIFETIME = 30e-6  # seconds for each document, so that all are stored before they expire


@dataclass
class User:
    n: int
    visits: int = 0


def beside_writes(call):
    """Repeat a write to the same collection during a call."""

    def run(d: Dataset) -> object:
        with repeating(lambda _: d.users.update(d.id, VISIT)):
            return call(d)

    return run


def counting(d: Dataset, tx: Any) -> int:
    tx.put("users", d.new, NEW)
    return tx.count("users", {"m": {"$gte": 0}, "name": {"$gte": "w"}})


def searching(d: Dataset, tx: Any) -> Any:
    tx.put("users", d.new, NEW)
    return tx.find("users", UNINDEXED, sort="data", limit=10)


def store_expiring(d: Dataset) -> None:
    sessions = d.db.create_collection(d.new, consistency=d.users.consistency)
    sessions.create_index("n")
    store_all(sessions, d.shape.pairs(), ttl=1 + int(d.size * LIFETIME))


def expire(d: Dataset) -> bool:
    return eventually(lambda: d.db.stats().expired >= d.size, every=0.2)


def load(d: Dataset) -> bool:
    documents = d.users.scan()
    while batch := list(islice(documents, BATCH_SIZE)):
        send(d, "load", d.users, batch)
    return True


def make_history(d: Dataset) -> str:
    with d.users.watch() as changes:
        token = changes.resume_token
    d.users.update_where({"n": {"$lt": d.size // 3}}, VISIT, batch_size=BATCH_SIZE)
    return token


def watch_history(d: Dataset) -> bool:
    with d.users.watch(since=d.prepared) as changes:
        return all(changes.next(DEADLINE) for _ in range(d.size // 3))


def most(d: Dataset, items: Iterable[Any], weight: int = 1) -> list[Any]:
    """Return as many as one call takes. `weight` is their size, relative to a small pair.

    They are kept, because a program decides itself when to free its arguments.
    """
    d.prepared = list(islice(items, None if d.subject == EVENTUAL else PAIRS_MAX // weight))
    return d.prepared


def small_pairs(d: Dataset) -> Iterator[list[Any]]:
    return ([f"{n:x}", {}] for n in range(d.size))


def _greedy(*names: str) -> dict[str, Case]:
    return {name: greedy.CASES[name] for name in names}


LARGE_READS = {
    "distinct ids": Case(lambda d: d.users.distinct("_id")),
    "find $in": Case(lambda d: d.users.find({"_id": {"$in": list(d.all_ids)}})),
    "find $in by index": Case(lambda d: d.users.find({"n": {"$in": list(range(d.size))}})),
    "aggregate $group in Python": pipeline(IN_PYTHON, {"$group": {"_id": "$data"}}),
    "aggregate $group of lists": pipeline({"$group": {"_id": "$m", "all": {"$push": "$n"}}}),
    "aggregate $percentile": pipeline(
        {"$group": {"_id": 0, "p": {"$median": {"input": "$m", "method": "approximate"}}}}
    ),
    "watch history": Changing(watch_history, before=make_history),
    "cluster check": Case(lambda d: all(it.status == "ok" for it in d.db.cluster.check())),
}
LARGE_WRITES = {
    "update_where all in batches": Changing(
        lambda d: d.users.update_where({}, VISIT, batch_size=BATCH_SIZE)
    ),
    "update_where one unindexed": Case(lambda d: d.users.update_where({"m": d.n}, VISIT)),
    "update_where limit unindexed": Case(lambda d: d.users.update_where(UNINDEXED, VISIT, limit=2)),
    "update_where upsert": Case(lambda d: d.users.update_where({"m": -d.n}, VISIT, upsert=True)),
    "find_one_and_update tied": Case(
        lambda d: d.users.find_one_and_update({}, VISIT, sort="missing")
    ),
    "find_one_and_update computed": Case(
        lambda d: d.users.find_one_and_update(COMPUTED, VISIT, sort="data")
    ),
    "find_one_and_update contended": Case(
        beside_writes(lambda d: d.users.find_one_and_update(UNINDEXED, VISIT, sort="data"))
    ),
    "transaction count": Case(in_transaction(counting), needs=("atomic",)),
    "transaction count contended": Case(beside_writes(in_transaction(counting)), needs=("atomic",)),
    "transaction find sorted": Case(in_transaction(searching), needs=("atomic",)),
    "backfill by fill_defaults": Changing(
        lambda d: d.db.collection("users", type=User).fill_defaults()
    ),
    "load all": Changing(load),
    "expire all": Changing(expire, before=store_expiring),
}
# Each is one atomic write, which may delay other writes, but not Raft.
BULK_WRITES = {
    "put_many most": Changing(lambda d: d.users.put_many(most(d, small_pairs(d)))),
    "insert_many most": Changing(lambda d: d.users.insert_many(most(d, small_pairs(d)))),
    "add_many most": Changing(lambda d: d.users.add_many(most(d, repeat({}, d.size), 5))),
    "delete_many most": Changing(lambda d: d.users.delete_many(most(d, d.all_ids))),
    "batch most": Changing(lambda d: d.db.batch(most(d, greedy.puts(d), 10))),
    "transact most": Changing(lambda d: d.db.transact([], most(d, greedy.puts(d), 10))),
    "queue_put most": Changing(lambda d: d.queue.put_many(range(d.size // 10))),
    "update_where many": growth.CASES["update_where many"],
    **_greedy("update_where all", "update_where computed", "delete_where all", "batch by filter"),
    **_greedy("transaction put", "transaction get_many"),
}
# These need a memory limit or large documents, or repeat a small call.
_OF_CONTAINERS = (
    "aggregate $range", "find fitting", "get_many fitting", "transaction get", "find to_pandas",
    "to_arrow small fields", "to_pandas lists", "count by text repeated", "create_index texts",
)  # fmt: skip
LARGE = {
    **{
        name: case
        for name, case in (greedy.READS | greedy.DEFINITION).items()
        if name not in _OF_CONTAINERS
    },
    **_greedy("find_one_and_update sorted", "find_one_and_delete sorted"),
    **_greedy("put_arrow all", "delete_where in batches", "import_file all"),
    **{name: growth.CASES[name] for name in ("clear", "drop_collection", "backup", "compact")},
    **{name: growth.CASES[name] for name in ("create_index", "drop_index", "rename_collection")},
    **LARGE_READS,
    **LARGE_WRITES,
    **BULK_WRITES,
}
CASES = growth.CASES | LARGE
del CASES["backup incremental"]  # a node has none
