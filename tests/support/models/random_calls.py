"""Random calls of each method in the method table, whose outcome is the same on every backend.

Where the API leaves something open, such as the order of unsorted results, a call either does not
depend on it or removes it from its result.
"""

import copy
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from importlib.util import find_spec
from typing import Any, TypedDict

from support.waiting import DEADLINE
from support.watching import plain
from velocity import (
    BatchOperation,
    CASResult,
    Collection,
    Compare,
    Document,
    IndexInfo,
    Query,
    QueryResult,
    Schema,
    TransactResult,
    TypedCASResult,
    TypedResult,
    VelocityDB,
)
from velocity.py.api.methods import METHODS, Method, Target

NOT_COMPARED = {
    "backup": "writes a file; tests/conformance/test_backup.py restores one",
    "calls": "reports timings",
    "capabilities": "describes the backend",
    "change_count": "only has to rise",
    "close": "ends the run",
    "cluster": "describes the backend",
    "config": "describes the backend",
    "native_types": "never changes; the tests of native types cover it",
    "consistency": "describes the backend",
    "import_file": "reads a file; tests/conformance/integrations/test_import_file.py covers it",
    "export_file": "writes a file; test_export_file.py reads it",
    "level": "describes the backend",
    "memoize": "takes a function, and calls only other methods of the table",
    "metrics": "reports timings and sizes",
    "migrate_types": "is optional; tests/conformance/documents/test_migrate_types.py covers it",
    "owner": "describes the backend",
    "rename_collection": "is optional; tests/conformance/documents/test_rename.py covers it",
    "close_snapshot": "a step of snapshot",
    "snapshot": "is optional; tests/conformance/queries/test_snapshot_api.py covers it",
    "run_transaction": "takes a function, and calls only transaction",
    "slow_queries": "reports timings",
    **{
        name: "depends on time; tests/conformance/writes/test_work_queue_model.py has a model"
        for name in METHODS
        if "queue" in name or name == "lock"
    },
    "commit": "is part of the protocol; transaction sends it",
    "revalidate": "is part of the protocol; transaction sends it after a concurrent write",
    "expire": "is part of the protocol; a cluster's leader sends it",
    "backfill": "is part of the protocol; fill_defaults sends it",
    "first_match": "is part of the protocol; a typed claim sends it",
    "load": "is part of the protocol; copy sends it",
    "open_cursor": "is part of the protocol; cursor sends it",
    "read_cursor": "is part of the protocol; cursor sends it",
    "read_backup": "is part of the protocol; backup sends it",
    "scan_page": "is part of the protocol; scan sends it",
    "validate": "is part of the protocol; transaction sends it",
}

COLLECTIONS = ("plain", "typed")  # always there
TRANSIENT = "transient"  # created and dropped
NAMES = (*COLLECTIONS, TRANSIENT)
IDS = ("a", "ab", "b", "c", "d", "e", "é", "z")
VALUES = (None, True, 0, 1, 2.5, "", "x", b"x", [], [1, "x"], {"k": 1})
VALUES += (datetime(2026, 1, 2, tzinfo=UTC),)
WORDS = ("red fox", "red", "blue fox", "green")
# Invalid for nearly every parameter. None is missing because it is a valid sort, an open order.
# The float is a valid ttl, so it must outlast the test.
INVALID = (-1, 100_000.5, b"x", "\ud800", {"$nope": 1}, [[-1]], {1}, -(2**70))


class Fields(TypedDict, total=False):
    m: int
    n: int
    v: Any
    text: str
    tags: list[int]


def schema(unique=False) -> Schema:
    fields = Schema().add_field("n", "int", **{"unique": True} if unique else {"default": 0})
    return fields.add_field("text", "string", fulltext=True)


def comparable(value: Any) -> Any:
    """The value as plain data without timestamps, and with the types that == ignores."""
    match value:
        case Document():
            return "Document", value.id, value.version, bool(value.expires), repr(value.to_dict())
        case QueryResult() | TypedResult():
            return comparable(value.documents), value.has_more, value.total
        case CASResult() | TypedCASResult():
            return value.success, value.version, repr(value.current_value)
        case TransactResult():
            return value.succeeded, comparable(value.results)
        case IndexInfo():
            return value.name, value.fields, value.unique, value.where
        case Collection():
            return "Collection", value.name
        case Schema():
            return value.to_dict()
        case list() | tuple():
            return type(value).__name__, [comparable(each) for each in value]
    return repr(value)


def unchanged(result, handle):
    return result


@dataclass(frozen=True)
class Arguments:
    """finish: takes the call's result and its handle, and returns what is compared."""

    args: tuple
    kwargs: dict
    finish: Callable[[Any, Any], Any] = unchanged

    def then(self, finish) -> Arguments:
        return replace(self, finish=finish)

    def listed(self) -> Arguments:
        return self.then(lambda result, _: list(result))


def given(*args, **kwargs) -> Arguments:
    return Arguments(args, kwargs)


@dataclass(frozen=True)
class Call:
    """by_name: call the database's method, with the collection's name first.

    typed: call a typed handle of the collection instead.
    """

    method: Method
    collection: str | None
    by_name: bool
    arguments: Arguments
    typed: bool = False

    def __str__(self) -> str:
        handle = "db" if self.collection is None else f"db[{self.collection!r}]"
        given = self.arguments
        return f"{handle}.{self.method.name}(*{given.args!r}, **{given.kwargs!r})"

    def outcome(self, db: VelocityDB) -> Any:
        """The comparable result, or the exception."""
        args, kwargs = copy.deepcopy((self.arguments.args, self.arguments.kwargs))
        try:
            handle = db if self.collection is None else db[self.collection]
            if self.typed and self.collection is not None:
                result = self.method.invoke(db.collection(self.collection, Fields), *args, **kwargs)
            elif self.by_name:
                result = getattr(db, self.method.name)(self.collection, *args, **kwargs)
            else:
                result = self.method.invoke(handle, *args, **kwargs)
            return comparable(self.arguments.finish(result, handle))
        except Exception as error:
            return error


class Draw(random.Random):
    """Arguments from small sets, so that calls often concern the same documents."""

    def __init__(self, seed: int, lacks: frozenset[str]) -> None:
        super().__init__(seed)
        self.lacks = lacks

    def one(self, *options):
        return self.choice(options)

    def some(self, make, most=3) -> list:
        return [make() for _ in range(self.randint(0, most))]

    def flag(self) -> bool:
        return self.random() < 0.5

    def collection(self) -> str:
        return self.choice((*COLLECTIONS * 4, TRANSIENT))

    def id(self) -> str:
        return self.choice(IDS)

    def n(self) -> int:
        return self.randrange(6)

    def fields(self) -> dict:
        fields = {"n": self.n(), "v": self.choice(VALUES), "text": self.choice(WORDS)}
        if self.random() < 0.05:
            fields["n"] = "not a number"
        return {name: value for name, value in fields.items() if self.random() < 0.8}

    def pair(self) -> tuple:
        return self.id(), self.fields()

    def ttl(self):
        return self.one(None, None, 100_000)

    def unique(self) -> bool:
        return self.random() < 0.2 and "unique_indexes" not in self.lacks

    def change(self, counter="n") -> dict:
        return self.one(
            self.fields(),
            {"$inc": {counter: 1}},
            {"$set": {"v": self.choice(VALUES)}, "$unset": {"text": 1}},
            {"$push": {"tags": self.n()}},
            {"$max": {"n": self.n()}},
        )

    def filter(self) -> dict:
        return self.one(
            {},
            {"n": self.n()},
            {"n": {"$gte": self.n()}},
            {"v": self.choice(VALUES)},
            {"_id": {"$in": self.some(self.id)}},
            {"$or": [{"n": {"$lt": self.n()}}, {"text": {"$regex": "^red"}}]},
            {"tags": {"$exists": self.flag()}},
        )

    def sort(self) -> list:
        """A total order."""
        return self.one(["_id"], ["-_id"], ["n", "_id"], ["-v", "-_id"])

    def limit(self):
        return self.one(None, None, 0, 1, 3)

    def projection(self):
        return self.one(None, None, ["n"], ["v.k", "text"])

    def page(self) -> dict:
        return {
            "sort": self.sort(),
            "limit": self.limit(),
            "offset": self.one(0, 0, 2),
            "fields": self.projection(),
        }

    def bounds(self) -> dict:
        return {
            "prefix": self.one(None, None, "a"),
            "start": self.one(None, self.id()),
            "end": self.one(None, self.id()),
            "reverse": self.flag(),
            "limit": self.limit(),
        }

    def swap(self) -> dict:
        expected = self.one({}, {"expected": {"n": self.n()}}, {"expected_version": self.n()})
        return expected | {"value": self.fields(), "replace": self.flag(), "ttl": self.ttl()}

    def pipeline(self) -> list:
        tail = self.one(
            [{"$count": "all"}],
            [{"$project": {"n": 1}}, {"$limit": 3}],
            [{"$group": {"_id": "$text", "sum": {"$sum": "$n"}}}, {"$sort": {"_id": 1}}],
            [{"$unwind": "$tags"}],
        )
        return [{"$match": self.filter()}, {"$sort": {"_id": 1}}, *tail]

    def operation(self) -> BatchOperation:
        kind = self.one("put", "put", "insert", "update", "delete")
        fields = None if kind == "delete" else self.fields()
        return BatchOperation(kind, self.collection(), id=self.id(), fields=fields)

    def comparison(self) -> Compare:
        condition = self.one({"exists": self.flag()}, {"version": 1}, {"fields": {"n": self.n()}})
        return Compare(self.collection(), self.id(), **condition)

    def step(self) -> tuple[str, Arguments]:
        """A call of a transaction."""
        name = self.collection()
        steps = {
            "get": given(name, self.id()),
            "get_many": given(name, self.some(self.id)),
            "contains": given(name, self.id()),
            "insert": given(name, *self.pair()),
            "put": given(name, *self.pair(), ttl=self.ttl()),
            "replace": given(name, *self.pair()),
            "update": given(name, self.id(), self.change()),
            "delete": given(name, self.id()),
            "compare_and_swap": given(name, self.id(), **self.swap()),
        }
        if "queries_in_transactions" not in self.lacks:
            steps["scan"] = given(name, **self.bounds()).listed()
            steps["count"] = given(name, self.filter())
            steps["find"] = given(name, self.filter(), **self.page())
            steps["find_one"] = given(name, self.filter(), sort=self.sort())
        method = self.choice(list(steps))
        return method, self.spoil(steps[method]) if self.random() < 0.2 else steps[method]

    def spoil(self, arguments: Arguments) -> Arguments:
        """Replace one argument with an invalid value."""
        args, kwargs = list(arguments.args), dict(arguments.kwargs)
        places = [(args, n) for n in range(len(args))] + [(kwargs, name) for name in kwargs]
        if places:
            container, key = self.choice(places)
            invalid = self.choice(INVALID)
            # A limited role is refused a name before the name is validated.
            if not ("all_permissions" in self.lacks and container[key] in NAMES):
                container[key] = invalid
        return replace(arguments, args=tuple(args), kwargs=kwargs)


def take_out(id, collection):
    """Remove a document whose id is random, and return the rest of it."""
    document = collection[id]
    del collection[id]
    return document.version, document.to_dict()


def add_many(draw):
    call = given(draw.some(draw.fields, 2), ttl=draw.ttl())
    return call.then(lambda ids, collection: [take_out(id, collection) for id in ids])


def watch(draw):
    fields = draw.fields()

    def events(changes, collection):
        with changes:
            collection.put("watched", fields)
            collection.delete("watched")
            seen = [changes.next(DEADLINE)]
            if seen[0].kind != "delete":  # which passes every filter on fields
                seen.append(changes.next(DEADLINE))
        return plain(getattr(event, "untyped", event) for event in seen)

    return given(draw.one(None, {"n": {"$gte": draw.n()}})).then(events)


def transaction(draw):
    steps, end = [draw.step() for _ in range(5)], draw.one("commit", "commit", "rollback")

    def run(tx, db):
        results = []
        for name, step in [*steps, (end, given()), steps[0]]:  # the last comes too late
            args, kwargs = copy.deepcopy((step.args, step.kwargs))
            try:
                result = comparable(step.finish(getattr(tx, name)(*args, **kwargs), tx))
            except Exception as error:
                result = type(error).__name__
            results.append((name, repr(step.args), repr(step.kwargs), result))
        return results

    return given().then(run)


def put_arrow(draw):
    # The embedded engine writes in row order and the others in id order. A unique index can tell.
    rows = [{"_id": id, "n": draw.n()} for id in sorted(draw.sample(IDS, 2))]
    if find_spec("pyarrow") is None:
        return given(rows)  # every backend must reject it
    import pyarrow

    return given(pyarrow.Table.from_pylist(rows))


def unordered(values, _=None):
    return sorted(map(repr, values))


# For each method of the table: a function that takes a Draw and returns Arguments.
GENERATORS = {
    "get": lambda d: given(d.id(), default=d.one(None, "absent")),
    "get_many": lambda d: given(d.some(d.id)),
    "add": lambda d: given(d.fields(), ttl=d.ttl()).then(take_out),
    "add_many": add_many,
    "insert": lambda d: given(*d.pair(), ttl=d.ttl()),
    "insert_many": lambda d: given(d.some(d.pair, 2), ttl=d.ttl()),
    "put": lambda d: given(*d.pair(), ttl=d.ttl()),
    "put_many": lambda d: given(d.some(d.pair, 8), ttl=d.ttl()),
    "replace": lambda d: given(*d.pair(), ttl=d.ttl()),
    "update": lambda d: given(d.id(), d.change(), upsert=d.flag(), ttl=d.ttl()),
    "delete": lambda d: given(d.id()),
    "delete_many": lambda d: given(d.some(d.id)),
    "compare_and_swap": lambda d: given(d.id(), **d.swap()),
    "__contains__": lambda d: given(d.id()),
    "__getitem__": lambda d: given(d.id()),
    "__setitem__": lambda d: given(*d.pair()),
    "__delitem__": lambda d: given(d.id()),
    "__len__": lambda d: given(),
    "__iter__": lambda d: given().listed(),
    "keys": lambda d: given().listed(),
    "values": lambda d: given().listed(),
    "items": lambda d: given().listed(),
    "pop": lambda d: given(d.id(), *d.some(d.n, 1)),
    "popitem": lambda d: given(),
    "setdefault": lambda d: given(*d.pair()),
    "clear": lambda d: given(),
    "scan": lambda d: given(**d.bounds()).listed(),
    "find": lambda d: given(d.filter(), **d.page()),
    "find_one": lambda d: given(d.filter(), sort=d.sort(), fields=d.projection()),
    "count": lambda d: given(d.filter()),
    "distinct": lambda d: given(d.one("n", "v", "tags"), d.filter()).then(unordered),
    "aggregate": lambda d: given(d.pipeline()),
    "cursor": lambda d: given(d.filter(), **d.page(), batch_size=2).listed(),
    "aggregate_cursor": lambda d: given(d.pipeline(), batch_size=2).listed(),
    "explain": lambda d: given(d.filter(), sort=d.sort(), limit=d.limit()).then(
        lambda p, _: p["returned"]
    ),
    "search": lambda d: given(d.choice(WORDS), limit=100).then(
        lambda hits, _: unordered((hit.id, hit.highlights) for hit in hits)
    ),
    "watch": watch,
    "find_one_and_update": lambda d: given(
        d.filter(),
        d.change(),
        sort=d.sort(),
        return_new=d.flag(),
        fields=d.projection(),
        ttl=d.ttl(),
    ),
    "find_one_and_delete": lambda d: given(d.filter(), sort=d.sort(), fields=d.projection()),
    # Whether incrementing several unique values succeeds depends on the order of the matches.
    "update_where": lambda d: d.one(
        given(d.filter(), d.change("m")), given({"_id": d.id()}, d.change(), upsert=True)
    ),
    "delete_where": lambda d: given(d.filter(), limit=d.one(None, 0, 100)),
    "column": lambda d: given(d.one("n", "text"), d.filter()).then(
        lambda column, _: unordered(column.tolist())
    ),
    "to_arrow": lambda d: given(["n", "text"], d.filter()).then(
        lambda table, _: unordered(table.to_pylist())
    ),
    "to_pandas": lambda d: given(["n", "text"], d.filter()).then(
        lambda frame, _: unordered(frame.to_dict("records"))
    ),
    "put_arrow": put_arrow,
    "name": lambda d: given(),
    "schema": lambda d: given(),
    "shard": lambda d: given(),
    "indexes": lambda d: given().then(lambda indexes, _: unordered(map(comparable, indexes))),
    "evolve": lambda d: given(d.one(None, schema(), schema(d.unique()))),
    "create_index": lambda d: given(
        d.one("n", "-v", ["text", "n"]), unique=d.unique(), where=d.one(None, None, {"n": 1})
    ),
    "drop_index": lambda d: given(d.one("n_1", "v_-1", "text_1_n_1")),
    "collection": lambda d: given(d.collection()),
    "list_collections": lambda d: given(),
    "create_collection": lambda d: given(TRANSIENT, d.one(None, schema()), if_not_exists=d.flag()),
    "drop_collection": lambda d: given(TRANSIENT),
    "batch": lambda d: given(d.some(d.operation)),
    "transact": lambda d: given(d.some(d.comparison, 2), d.some(d.operation), d.some(d.operation)),
    "transaction": transaction,
    "query": lambda d: given(Query(d.collection(), d.filter(), **d.page())),
    "closed": lambda d: given(),
    "stats": lambda d: given().then(lambda stats, _: (stats.collections, stats.documents)),
    "health": lambda d: given().then(lambda health, _: health.ok),
    "flush": lambda d: given(),
    "compact": lambda d: given().then(lambda reclaimed, _: reclaimed >= 0),
    "refresh": lambda d: given(d.one(5, 60.0)),
}
# Each round calls these more often, to make up for the calls that remove documents.
REFILL = ("put", "put_many") * 5


def prepare(db: VelocityDB) -> None:
    db.create_collection("plain")
    db.create_collection("typed", schema())


def random_calls(seed: int, rounds: int, lacks: frozenset[str]) -> Iterator[Call]:
    """Each round calls, in random order, every method that a backend with these lacks supports.

    Every fourth call of a method has an invalid argument.
    """
    draw = Draw(seed, lacks)
    methods = [
        METHODS[name]
        for name in (*GENERATORS, *REFILL)
        if name not in lacks and not (METHODS[name].atomic and "atomic" in lacks)
    ]
    for round in range(rounds):
        for number, method in draw.sample(list(enumerate(methods)), len(methods)):
            arguments = GENERATORS[method.name](draw)
            if (round + number) % 4 == 0:
                arguments = draw.spoil(arguments)
            if method.target is Target.DATABASE:
                yield Call(method, None, False, arguments)
                continue
            on_database = not method.name.startswith("__") and hasattr(VelocityDB, method.name)
            yield Call(method, draw.collection(), on_database and draw.flag(), arguments)
