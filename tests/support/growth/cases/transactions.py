"""The methods of a transaction. Each case also includes an earlier write and the commit."""

from collections.abc import Callable
from functools import partial
from typing import Any

from support.growth.case import Case, drain
from support.growth.cases.collection import NEW, VISIT, ten
from support.growth.cases.queues import claim
from support.growth.dataset import Dataset


def within(call: Callable[[Dataset, Any], object], needs=("atomic",), **options: Any) -> Case:
    def run(d: Dataset) -> object:
        with d.db.transaction() as tx:
            tx.put("users", d.ids[1], NEW)
            return call(d, tx)

    run.__wrapped__ = call
    return Case(run, needs=needs, **options)


query = partial(within, needs=("atomic", "queries_in_transactions"), indexed=True)

METHODS = {
    "commit": within(lambda d, tx: tx.commit() is None),
    "rollback": within(lambda d, tx: tx.rollback() is None),
    "get": within(lambda d, tx: tx.get("users", d.id)),
    "get_many": within(lambda d, tx: all(tx.get_many("users", d.ids))),
    "contains": within(lambda d, tx: tx.contains("users", d.id)),
    "insert": within(lambda d, tx: tx.insert("users", d.new, NEW)),
    "add": within(lambda d, tx: tx.add("users", NEW)),
    "put": within(lambda d, tx: tx.put("users", d.id, NEW)),
    "replace": within(lambda d, tx: tx.replace("users", d.id, NEW)),
    "update": within(lambda d, tx: tx.update("users", d.id, VISIT)),
    "delete": within(lambda d, tx: tx.delete("users", d.id)),
    "compare_and_swap": within(
        lambda d, tx: tx.compare_and_swap("users", d.id, {"n": d.n}, NEW).success
    ),
    "scan": query(lambda d, tx: drain(tx.scan("users", start=d.id, limit=10)), indexed=False),
    "scan first": query(lambda d, tx: next(tx.scan("users", start=d.id)), indexed=False),
    "find": query(lambda d, tx: tx.find("users", {"group": 0}, sort="-n", limit=10)),
    "find_one": query(lambda d, tx: tx.find_one("users", {"group": 1})),
    "count": query(lambda d, tx: tx.count("users", ten(d)) == 10),
    "count all": query(lambda d, tx: tx.count("users"), indexed=False),
    "enqueue": within(lambda d, tx: tx.enqueue(d.queue, "body")),
    "done": within(lambda d, tx: tx.done(d.prepared) is None, before=claim),
}
CASES = {f"Transaction.{name}": case for name, case in METHODS.items()}
