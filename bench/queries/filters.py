"""Small filtered calls of many shapes, compared with SQLite. Both stores are in memory."""

import random
from collections.abc import Callable, Iterable
from contextlib import closing
from typing import Any

import velocity
from bench.harness.data import SEED, Fields, document_id
from bench.harness.rounds import Rounds, for_each, interleaved, verify
from bench.harness.tables import VELOCITY, counted, latency_cell, table
from bench.queries.documents import Sqlite, age_of, email_of, people, priority_of
from bench.queries.measure import collection

COUNT_MAX = 20_000
MANY = 100  # matches of a large write
INDEXES = (("email",), ("priority",))
FIND, UPDATE = "`find` ten by index", "`update_where`, one match by index"
PAGE, AGGREGATE = "First ten by an indexed field, then `_id`", "`aggregate` ten by index"
TOTAL = "SELECT count(*) FROM documents"
HEADLINES = (FIND, UPDATE, AGGREGATE, PAGE)

Call = Callable[[int], object]  # takes a document number
Pairs = dict[str, tuple[Call, Call]]  # VelocityDB's call and SQLite's, by title


def lookups(users: velocity.Collection, sqlite: Sqlite) -> Pairs:
    def find(filter: Fields, **options: Any) -> list[Fields]:
        return [each.to_dict() for each in users.find(filter, **options)]

    def emails(number: int) -> list[str]:
        return [email_of(number), email_of(number + 7), email_of(number + 9)]

    select = sqlite.documents
    return {
        "`$in` of three by index": (
            lambda n: find({"email": {"$in": emails(n)}}),
            lambda n: select("WHERE email IN (?, ?, ?)", *emails(n)),
        ),
        "`_id` and a condition": (
            lambda n: find({"_id": document_id(n), "age": age_of(n)}),
            lambda n: select("WHERE id = ? AND age = ?", document_id(n), age_of(n)),
        ),
        "`$regex` prefix by index": (
            lambda n: find({"email": {"$regex": f"^u{n}@"}}),
            lambda n: select("WHERE email GLOB ?", f"u{n}@*"),
        ),
        "Ten after an `_id`": (
            lambda n: find({"_id": {"$gt": document_id(n)}}, sort="_id", limit=10),
            lambda n: select("WHERE id > ? ORDER BY id LIMIT 10", document_id(n)),
        ),
        PAGE: (
            lambda n: find({}, sort=["priority", "_id"], limit=10),
            lambda n: select("ORDER BY priority, id LIMIT 10"),
        ),
    }


def ranges(users: velocity.Collection, sqlite: Sqlite) -> Pairs:
    priorities = sorted(map(priority_of, range(len(users))))
    where = "WHERE priority BETWEEN ? AND ?"
    group = {"$group": {"_id": "$state", "sum": {"$sum": "$age"}}}

    def ten(n: int) -> Fields:
        return {"priority": {"$gte": priorities[n], "$lte": priorities[n + 9]}}

    def select(n: int) -> list[Fields]:
        return sqlite.documents(where, priorities[n], priorities[n + 9])

    def sums(n: int) -> list[Fields]:
        statement = f"SELECT state, sum(age) FROM documents {where} GROUP BY state"
        rows = sqlite.execute(statement, (priorities[n], priorities[n + 9]))
        return [{"_id": state, "sum": total} for state, total in rows]

    return {
        FIND: (lambda n: [each.to_dict() for each in users.find(ten(n))], select),
        "`cursor` over ten by index": (
            lambda n: [each.to_dict() for each in users.cursor(ten(n))],
            select,
        ),
        AGGREGATE: (lambda n: users.aggregate([{"$match": ten(n)}, group]), sums),
    }


def writes(users: velocity.Collection, sqlite: Sqlite) -> Pairs:
    """Multiples of MANY select distinct documents."""
    priorities = sorted(map(priority_of, range(len(users))))
    update, delete = "UPDATE documents SET age = age + 1", "DELETE FROM documents"
    change = {"$inc": {"age": 1}}
    update_one, delete_one = (f"{verb} WHERE email = ?" for verb in (update, delete))
    update_many, delete_many = (
        f"{verb} WHERE priority BETWEEN ? AND ?" for verb in (update, delete)
    )

    def bounds(n: int) -> tuple[int, int]:
        return priorities[n], priorities[n + MANY - 1]

    def many(n: int) -> Fields:
        low, high = bounds(n)
        return {"priority": {"$gte": low, "$lte": high}}

    return {
        UPDATE: (
            lambda n: users.update_where({"email": email_of(n)}, change),
            lambda n: sqlite.execute(update_one, (email_of(n),)).rowcount,
        ),
        f"`update_where`, {MANY} matches by index": (
            lambda n: users.update_where(many(n), change),
            lambda n: sqlite.execute(update_many, bounds(n)).rowcount,
        ),
        "`delete_where`, one match by index": (
            lambda n: users.delete_where({"email": email_of(n)}),
            lambda n: sqlite.execute(delete_one, (email_of(n),)).rowcount,
        ),
        f"`delete_where`, {MANY} matches by index": (
            lambda n: users.delete_where(many(n)),
            lambda n: sqlite.execute(delete_many, bounds(n)).rowcount,
        ),
    }


def unordered(result: object) -> object:
    return sorted(sorted(each.items()) for each in result) if isinstance(result, list) else result


def measure(count: int, rounds: int) -> dict[str, Rounds]:
    """Return the CPU nanoseconds per call, by title and store."""
    numbers = random.Random(SEED).sample(range(0, count - MANY, MANY), count // MANY // 2)
    results, sqlite = {}, Sqlite(count, INDEXES)
    with velocity.open() as db, closing(sqlite.connection):
        users = collection(db, "users", count, True, INDEXES)
        pairs = ranges(users, sqlite) | lookups(users, sqlite) | writes(users, sqlite)

        def refill(store: str) -> None:
            """Undo deletions, so that every round has the same matches."""
            if store == VELOCITY and len(users) < count:
                users.put_many([pair for pair in people(range(count)) if pair[0] not in users])
            elif store != VELOCITY and sqlite.execute(TOTAL).fetchone()[0] < count:
                sqlite.insert_missing(count)

        for title, (ours, theirs) in pairs.items():
            for number in numbers:
                verify(title, unordered(ours(number)), unordered(theirs(number)))
            runs = {VELOCITY: for_each(ours, numbers), "SQLite": for_each(theirs, numbers)}
            results[title] = interleaved(runs, rounds, len(numbers), before=refill)
            for store in runs:
                refill(store)
    return results


def table_of(results: dict[str, Rounds], titles: Iterable[str]) -> str:
    rows = []
    for title in titles:
        ours, theirs = results[title].values()
        rows.append([title, latency_cell(ours), latency_cell(theirs, ours)])
    return table(["Call", VELOCITY, "SQLite"], rows)


def filters_table(results: dict[str, Rounds], count: int, rounds: int) -> str:
    return (
        f"**CPU time in µs per call** (`memory-only`, {count:,} documents, "
        f"{counted(rounds, 'round')})\n\n{table_of(results, results)}"
    )


def summary(results: dict[str, Rounds], count: int) -> str:
    return (
        f"{table_of(results, HEADLINES)}\n\nCPU time in µs per call, with {count:,} documents in "
        "memory. SQLite has typed columns and the same indexes."
    )
