"""Compare VelocityDB with embedded databases that use MongoDB's query language, and with loops.

    python -m bench.workloads.documents.embedded [--count N] [--rounds N]

All data is in memory, and every result is converted to dicts or numbers. mongita and montydb have
no `aggregate`, so a loop groups their results. The Python loops run over a dict of dicts and are
written for each query, whereas the databases receive filters and updates.
"""

import sys
from collections import defaultdict
from collections.abc import Callable, Iterable
from importlib.util import find_spec
from typing import Any, Protocol

import velocity
from bench.harness.command import Progress, add_rounds, parser_for, progress
from bench.harness.data import STATES, Fields, Uniform, age_of, document, document_id
from bench.harness.tables import VELOCITY, counted, latency_cell, table
from bench.harness.timing import Case, Samples, measure

MAX_COUNT = 10_000  # with more documents, the queries of mongita and montydb take too long
FIRST = 10


class Store(Protocol):
    """The queries that every store implements."""

    def of_age(self, age: int) -> list[Fields]: ...
    def by_email(self, email: str) -> Fields: ...
    def first(self, state: str) -> list[Fields]: ...
    def means(self, age: int) -> dict[str, float]: ...
    def visit(self, age: int) -> int: ...


def documents(count: int) -> dict[str, Fields]:
    return {document_id(number): {**document(number), "visits": 0} for number in range(count)}


def means_of(found: Iterable[Fields]) -> dict[str, float]:
    groups = defaultdict(list)
    for each in found:
        groups[each["state"]].append(each["priority"])
    return {state: sum(priorities) / len(priorities) for state, priorities in groups.items()}


class Loops:
    """A dict of dicts. Results are copied, so that the caller could modify them."""

    def __init__(self, count: int) -> None:
        self.users = documents(count)
        self.emails = {each["email"]: each for each in self.users.values()}

    def of_age(self, age: int) -> list[Fields]:
        return [dict(each) for each in self.users.values() if each["age"] == age]

    def by_email(self, email: str) -> Fields:
        return dict(self.emails[email])

    def first(self, state: str) -> list[Fields]:
        found = [each for each in self.users.values() if each["state"] == state]
        return [dict(each) for each in sorted(found, key=lambda each: -each["priority"])[:FIRST]]

    def means(self, age: int) -> dict[str, float]:
        return means_of(each for each in self.users.values() if each["age"] >= age)

    def visit(self, age: int) -> int:
        found = [each for each in self.users.values() if each["age"] == age]
        for each in found:
            each["visits"] += 1
        return len(found)


class Velocity:
    def __init__(self, db: velocity.VelocityDB, count: int) -> None:
        self.users = db.create_collection("users")
        self.users.create_index("email")
        self.users.put_many(documents(count).items())

    def of_age(self, age: int) -> list[Fields]:
        return [each.to_dict() for each in self.users.find({"age": age})]

    def by_email(self, email: str) -> Fields:
        found = self.users.find_one({"email": email})
        assert found is not None
        return found.to_dict()

    def first(self, state: str) -> list[Fields]:
        found = self.users.find({"state": state}, sort="-priority", limit=FIRST)
        return [each.to_dict() for each in found]

    def means(self, age: int) -> dict[str, float]:
        group = {"_id": "$state", "mean": {"$avg": "$priority"}}
        found = self.users.aggregate([{"$match": {"age": {"$gte": age}}}, {"$group": group}])
        return {each["_id"]: each["mean"] for each in found}

    def visit(self, age: int) -> int:
        return self.users.update_where({"age": age}, {"$inc": {"visits": 1}})


class LikePymongo:
    """A collection with pymongo's interface."""

    def __init__(self, users: Any, count: int) -> None:
        self.users = users
        users.insert_many([{"_id": id, **fields} for id, fields in documents(count).items()])

    def of_age(self, age: int) -> list[Fields]:
        return list(self.users.find({"age": age}))

    def by_email(self, email: str) -> Fields:
        found: Fields = self.users.find_one({"email": email})
        return found

    def first(self, state: str) -> list[Fields]:
        return list(self.users.find({"state": state}, sort=[("priority", -1)], limit=FIRST))

    def means(self, age: int) -> dict[str, float]:
        return means_of(self.users.find({"age": {"$gte": age}}))

    def visit(self, age: int) -> int:
        return int(self.users.update_many({"age": age}, {"$inc": {"visits": 1}}).modified_count)


def mongita(count: int) -> Store:
    from mongita import MongitaClientMemory

    users = MongitaClientMemory().bench.users
    store = LikePymongo(users, count)
    users.create_index("email")
    return store


def montydb(count: int) -> Store:  # its create_index does nothing
    from montydb import MontyClient, set_storage

    set_storage(":memory:", storage="memory", use_bson=True)  # required for a second client
    users = MontyClient(":memory:").bench.users
    users.drop()  # all clients in a process share the storage
    return LikePymongo(users, count)


PEERS: dict[str, Callable[[int], Store]] = {"mongita": mongita, "montydb": montydb}

# For each query: its argument for a document number, and a call that returns a value to verify.
QUERIES: dict[str, tuple[Callable[[int], Any], Callable[[Store, Any], Any]]] = {
    "`find`, 1.7% match": (age_of, lambda s, age: len(s.of_age(age))),
    "`find_one`, indexed": (
        lambda n: document(n)["email"],
        lambda s, email: s.by_email(email)["age"],
    ),
    f"`find`, sorted, limit {FIRST}": (
        lambda n: STATES[n % 4],
        lambda s, state: sum(each["priority"] for each in s.first(state)),
    ),
    "`aggregate`, `$group`": (
        age_of,
        lambda s, age: round(1e6 * sum(s.means(age).values())),
    ),
    "`update_where`, `$inc`, 1.7% match": (age_of, lambda s, age: s.visit(age)),
}


def cases(title: str, stores: dict[str, Store], reference: Store, count: int) -> list[Case]:
    argument, query = QUERIES[title]

    def case(name: str, store: Store) -> Case:
        return Case(
            name,
            Uniform(count),
            lambda numbers: [argument(number) for number in numbers],
            lambda arguments: sum(query(store, each) for each in arguments),
            lambda numbers: sum(query(reference, argument(number)) for number in numbers),
            chunk=2,
        )

    return [case(name, store) for name, store in stores.items()]


def measure_embedded(
    count: int, rounds: int, block_s: float, progress: Progress
) -> dict[str, dict[str, Samples]]:
    """Return the samples by query and installed store."""
    count = min(count, MAX_COUNT)
    results = {}
    with velocity.open() as db:
        stores: dict[str, Store] = {VELOCITY: Velocity(db, count), "Python loop": Loops(count)}
        stores |= {name: make(count) for name, make in PEERS.items() if find_spec(name)}
        reference = Loops(count)
        for title in QUERIES:
            progress(f"embedded: {title}, {count} documents in {', '.join(stores)}")
            results[title] = measure(cases(title, stores, reference, count), rounds, block_s)
    return results


def embedded_table(results: dict[str, dict[str, Samples]], count: int, rounds: int) -> str:
    names = list(next(iter(results.values())))
    rows = []
    for title, samples in results.items():
        ours = samples[VELOCITY].cpu
        peers = (latency_cell(samples[name].cpu, ours) for name in names[1:])
        rows.append([title, latency_cell(ours), *peers])
    return (
        f"**CPU time in µs per call** (`memory-only`, {min(count, MAX_COUNT):,} documents, "
        f"{counted(rounds, 'round')})\n\n{table(['Call', *names], rows)}"
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, count=MAX_COUNT)
    add_rounds(parser, 11)
    options = parser.parse_args(arguments)
    results = measure_embedded(options.count, options.rounds, 0.02, progress)
    print(embedded_table(results, options.count, options.rounds))


if __name__ == "__main__":
    sys.exit(main())
