"""VelocityDB beside other databases in a Python process that have MongoDB's language, and beside loops.

    python -m bench.workloads.documents.embedded [--count N] [--rounds N]

Everything is in memory, and each answer ends as dicts or numbers. mongita and montydb have no `aggregate`:
a loop groups what they find, which is what their users write. The loops are over a dict of dicts and
know their question; the databases are given it as filters and updates.
"""

from __future__ import annotations

import sys
from collections import defaultdict
from collections.abc import Callable, Iterable
from importlib.util import find_spec
from typing import Any, Protocol

import velocity
from bench.harness.command import parser_for, say
from bench.harness.data import STATES, Fields, Uniform, age_of, document, document_id
from bench.harness.tables import microseconds, table, times
from bench.harness.timing import Case, Samples, measure, ratio

MOST = 10_000  # documents: a question to mongita or montydb takes a tenth of a second then
FIRST = 10
OURS = "velocity"


class Store(Protocol):
    """The questions, each about an age or a state."""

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
    """A dict of dicts. What is found is copied, as a program must that changes it."""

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
    """A collection with pymongo's calls."""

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

    set_storage(":memory:", storage="memory", use_bson=True)  # else a second client is refused
    users = MontyClient(":memory:").bench.users
    users.drop()  # the process has one such memory
    return LikePymongo(users, count)


OTHERS: dict[str, Callable[[int], Store]] = {"mongita": mongita, "montydb": montydb}

# Each question with its argument for a document's number, and what of the answer is compared.
QUESTIONS: dict[str, tuple[Callable[[int], Any], Callable[[Store, Any], Any]]] = {
    "find by a field (1.7 %)": (age_of, lambda s, age: len(s.of_age(age))),
    "find_one by an indexed field": (
        lambda n: document(n)["email"],
        lambda s, email: s.by_email(email)["age"],
    ),
    f"find a quarter, sorted, limit {FIRST}": (
        lambda n: STATES[n % 4],
        lambda s, state: sum(each["priority"] for each in s.first(state)),
    ),
    "aggregate: means of groups": (
        age_of,
        lambda s, age: round(1e6 * sum(s.means(age).values())),
    ),
    "update_where, $inc (1.7 %)": (age_of, lambda s, age: s.visit(age)),
}


def cases(title: str, stores: dict[str, Store], right: Store, count: int) -> list[Case]:
    argument, ask = QUESTIONS[title]

    def case(name: str, store: Store) -> Case:
        return Case(
            name,
            Uniform(count),
            lambda numbers: [argument(number) for number in numbers],
            lambda arguments: sum(ask(store, each) for each in arguments),
            lambda numbers: sum(ask(right, argument(number)) for number in numbers),
            stretch=2,
        )

    return [case(name, store) for name, store in stores.items()]


def measure_embedded(
    count: int, rounds: int, block_s: float, say: Callable[[str], None]
) -> dict[str, dict[str, Samples]]:
    """Samples by question and store, of those that are installed."""
    count = min(count, MOST)
    results = {}
    with velocity.open() as db:
        stores: dict[str, Store] = {OURS: Velocity(db, count), "loops": Loops(count)}
        stores |= {name: make(count) for name, make in OTHERS.items() if find_spec(name)}
        right = Loops(count)
        for title in QUESTIONS:
            say(f"embedded: {title}, {count} documents in {', '.join(stores)}")
            results[title] = measure(cases(title, stores, right, count), rounds, block_s)
    return results


def embedded_table(results: dict[str, dict[str, Samples]], count: int) -> str:
    names = list(next(iter(results.values())))
    rows = []
    for title, samples in results.items():
        ours = samples[OURS]
        others = [
            f"{microseconds(samples[name].cpu_median())} ({times(ratio(samples[name].cpu, ours.cpu))})"
            for name in names[1:]
        ]
        rows.append([title, microseconds(ours.cpu_median()), *others])
    return (
        f"**Beside databases with MongoDB's language** ({min(count, MOST):,} documents in memory, CPU time "
        "of a call in µs; in parentheses, how many times as long as VelocityDB)\n\n"
        f"{table(['call', *names], rows)}"
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, count=MOST)
    parser.add_argument("--rounds", type=int, default=11)
    options = parser.parse_args(arguments)
    results = measure_embedded(options.count, options.rounds, 0.02, say)
    print(embedded_table(results, options.count))


if __name__ == "__main__":
    sys.exit(main())
