"""Accounts whose total no batch changes, and a way to add them up with each reading method."""

import json
import random
import tempfile
from pathlib import Path

import pytest

from support.threads import repeating
from support.waiting import repeat_until
from velocity import BatchOperation, Query
from velocity.py.api.methods import Access, method_names

COUNT, OPENING = 300, 100  # more than a page of a scan, and than `get_many` reads with the GIL
TOTAL = COUNT * OPENING
IDS = [f"a{n:03}" for n in range(2 * COUNT)]
NAMES = "accounts", "copies"  # the same batches write both
INDEXED = {"balance": {"$gte": 0}}


class Bank:
    """Creates the collections. Only one thread may transfer."""

    def __init__(self, db, **options):
        self._db, self._random = db, random.Random(1)
        self._balances, self._moving = dict.fromkeys(IDS[::2], OPENING), IDS[0]
        for name in NAMES:
            db.create_collection(name, **options).create_index("balance")
        self._write(self._balances)

    def transfer(self, _=None):
        """Move money between some accounts, and give one account another id, in one batch."""
        balances, closed = self._balances, self._moving
        self._moving = self._random.choice([id for id in IDS if id not in balances])
        balances[self._moving] = balances.pop(closed)
        changed = self._random.sample(sorted(balances), 8)
        for source, target in zip(changed[::2], changed[1::2]):
            amount = (balances[source] + 1) // 2
            balances[source] -= amount
            balances[target] += amount
        self._write(dict.fromkeys([closed, *changed, self._moving]))

    def empty(self, turn=0):
        """Delete all accounts atomically, by id or by filter in turn."""
        if turn % 2:
            self._db["accounts"].delete_many(IDS)
        else:
            self._db["accounts"].delete_where(INDEXED)

    def refill(self):
        self._write(self._balances)

    def _write(self, ids):
        self._db.batch([self._operation(name, id) for name in NAMES for id in ids])

    def _operation(self, name, id):
        if (balance := self._balances.get(id)) is None:
            return BatchOperation("delete", name, id=id)
        fields = {"balance": balance, "line": f"{id} {balance}"}
        fields["total"] = TOTAL if id == self._moving else 0
        return BatchOperation("put", name, id=id, fields=fields)

    def check(self, reads, source, transfers=10):
        """Repeat each read of `source` during this many transfers, and compare its total."""
        with repeating(self.transfer) as done:
            for name, read in reads.items():
                end = len(done) + transfers
                assert read(source) == TOTAL, name
                for _ in repeat_until(lambda end=end: len(done) >= end):
                    assert read(source) == TOTAL, name

    def check_while_emptied(self, reads, source, rounds=3):
        """Repeat each read while the accounts are deleted and written again this many times."""
        with repeating(lambda turn: (self.empty(turn), self.refill())) as done:
            for name, read in reads.items():
                end = len(done) + rounds
                for _ in repeat_until(lambda end=end: len(done) >= end):
                    assert read(source) in (0, TOTAL), name


def total(documents):
    balances = [each["balance"] for each in documents if each is not None]
    assert len(balances) in (0, COUNT)
    return sum(balances)


def exported(accounts, **options):
    with tempfile.TemporaryDirectory() as directory:
        accounts.export_file(path := Path(directory, "accounts.jsonl"), **options)
        return total(json.loads(line)["fields"] for line in path.read_text().splitlines())


def joined(rows):
    rows = list(rows)
    assert all([copy["line"] for copy in row["copy"]] == [row["line"]] for row in rows)
    return total(rows)


def needing(library, read):
    return lambda accounts: pytest.importorskip(library) and read(accounts)


def of_accounts(reads):
    return {name: lambda db, read=read: read(db["accounts"]) for name, read in reads.items()}


def in_snapshot(db):
    with db.snapshot() as snapshot:
        middle = IDS[COUNT]
        halves = snapshot["accounts"].scan(end=middle), snapshot["copies"].scan(start=middle)
        return total(each for half in halves for each in half)


JOIN = [{"$lookup": {"from": "copies", "localField": "_id", "foreignField": "_id", "as": "copy"}}]
SUM = [{"$group": {"_id": None, "total": {"$sum": "$balance"}}}]

# Each takes a database or a snapshot. Its name begins with that of its method.
QUERIES = of_accounts(
    {
        "get_many": lambda c: total(c.get_many(IDS)),
        "__len__": lambda c: len(c) * OPENING,
        "count": lambda c: c.count({"total": {"$gte": 0}}) * OPENING,
        "count indexed": lambda c: c.count(INDEXED) * OPENING,
        "find": lambda c: total(c.find()),
        "find indexed": lambda c: total(c.find(INDEXED, sort="balance")),
        "find_one": lambda c: (c.find_one({"total": {"$gt": 0}}) or {"total": 0})["total"],
        "find_one sorted": lambda c: (c.find_one(sort="-total") or {"total": 0})["total"],
        "distinct": lambda c: sum(int(line.split()[1]) for line in c.distinct("line")),
        "aggregate": lambda c: sum(row["total"] for row in c.aggregate(SUM)),
        "aggregate joined": lambda c: joined(c.aggregate(JOIN)),
    }
)
STREAMS = of_accounts(
    {
        "cursor": lambda c: total(c.cursor(batch_size=50)),
        "cursor indexed": lambda c: total(c.cursor(INDEXED, sort="balance", batch_size=50)),
        "aggregate_cursor": lambda c: joined(c.aggregate_cursor(JOIN, batch_size=50)),
        "export_file": exported,
        "export_file filtered": lambda c: exported(c, filter=INDEXED),
        "column": needing("numpy", lambda c: c.column("balance").sum()),
        "column filtered": needing("numpy", lambda c: c.column("balance", INDEXED).sum()),
        "to_arrow": needing("pyarrow", lambda c: total(c.to_arrow().to_pylist())),
        "to_pandas": needing("pandas", lambda c: sum(c.to_pandas().get("balance", ()))),
    }
)
# These see one state only in a snapshot.
LIVE = of_accounts(
    {
        "get": lambda c: total(map(c.get, c)),
        "__getitem__": lambda c: total(c[id] for id in c),
        "__contains__": lambda c: sum(id in c for id in IDS) * OPENING,
        "__iter__": lambda c: total(c.get_many(list(iter(c)))),
        "keys": lambda c: total(c.get_many(list(c.keys()))),
        "values": lambda c: total(c.values()),
        "items": lambda c: total(each for _, each in c.items()),
        "scan": lambda c: total(c.scan()),
    }
)
OF_DATABASE = {"query": lambda db: total(db.query(Query("accounts"))), "snapshot": in_snapshot}

READING_METHODS = method_names(access=Access.READ, internal=False, is_property=False)
WITHOUT_TOTAL = {
    "search": "reads a full-text index that follows the writes",
    "watch": "returns changes, not a state",
    **dict.fromkeys(("collection", "list_collections", "list_queues"), "reads the catalog"),
    **dict.fromkeys(
        ("explain", "stats", "health", "calls", "slow_queries", "metrics"), "returns no documents"
    ),
}
