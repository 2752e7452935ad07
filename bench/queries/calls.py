"""Queries that use an index. Both stores return each document as a dict."""

from collections import Counter
from collections.abc import Callable, Iterator
from typing import Any

from bench.harness.data import STATES, Uniform, document_id
from bench.harness.tables import VELOCITY
from bench.harness.timing import Case
from bench.queries.documents import age_of, email_of, priority_of
from bench.queries.rows import Datasets, Work, loop

LIMIT = 10
BY_ID, SMALL = "`get` by id", "A tenth of the documents"


def find_one(data: Datasets) -> Work:
    def ours(email: str) -> int:
        return int(data.users.find_one({"email": email}).to_dict()["age"])

    def get(id: str) -> int:
        return int(data.users.get(id).to_dict()["age"])

    def theirs(email: str) -> int:
        [found] = data.sqlite.documents("WHERE email = ?", email)
        return int(found["age"])

    cases = [
        loop(VELOCITY, Uniform(data.count), lambda n: (email_of(n),), ours, age_of),
        loop(BY_ID, Uniform(data.count), lambda n: (document_id(n),), get, age_of),
        loop("SQLite", Uniform(data.count), lambda n: (email_of(n),), theirs, age_of),
    ]
    return Work("`find_one`, unique field", cases)


def equality(data: Datasets) -> Work:
    def ours(collection: Any) -> Callable[[int], int]:
        def act(age: int) -> int:
            return sum(
                found.to_dict()["age"] for found in collection.find({"age": age}, limit=LIMIT)
            )

        return act

    def theirs(age: int) -> int:
        rest = f"WHERE age = ? LIMIT {LIMIT}"
        return sum(found["age"] for found in data.sqlite.documents(rest, age))

    def case(name: str, act: Callable[[int], int]) -> Case:
        return loop(
            name, Uniform(data.count), lambda n: (age_of(n),), act, lambda n: LIMIT * age_of(n)
        )

    cases = [
        case(VELOCITY, ours(data.users)),
        case("SQLite", theirs),
        case(SMALL, ours(data.small)),
    ]
    return Work(f"`find`, equality, limit {LIMIT}", cases)


def sorted_range(data: Datasets) -> Work:
    """Find the first ten documents of a state from a given priority, using a compound index."""

    def ours(collection: Any) -> Callable[[str, int], int]:
        def act(state: str, low: int) -> int:
            query = {"state": state, "priority": {"$gte": low}}
            found = [it.to_dict() for it in collection.find(query, sort="priority", limit=LIMIT)]
            return sum(each["state"] == state and each["priority"] >= low for each in found)

        return act

    def theirs(state: str, low: int) -> int:
        rest = f"WHERE state = ? AND priority >= ? ORDER BY priority LIMIT {LIMIT}"
        found = data.sqlite.documents(rest, state, low)
        return sum(each["state"] == state and each["priority"] >= low for each in found)

    def arguments(number: int) -> tuple[str, int]:
        return STATES[number % 4], priority_of(number) // 2

    def case(name: str, act: Callable[[str, int], int]) -> Case:
        return loop(name, Uniform(data.count), arguments, act, lambda n: LIMIT)

    cases = [
        case(VELOCITY, ours(data.users)),
        case("SQLite", theirs),
        case(SMALL, ours(data.small)),
    ]
    return Work(f"`find`, sorted range, limit {LIMIT}", cases)


def counting(data: Datasets) -> Work:
    expected = Counter(map(age_of, range(data.count)))

    def ours(age: int) -> int:
        return int(data.users.count({"age": {"$gte": age, "$lt": age + 1}}))

    def theirs(age: int) -> int:
        return data.sqlite.count("age >= ? AND age < ?", age, age + 1)

    def case(name: str, act: Callable[[int], int]) -> Case:
        return loop(
            name, Uniform(data.count), lambda n: (age_of(n),), act, lambda n: expected[age_of(n)]
        )

    cases = [case(VELOCITY, ours), case("SQLite", theirs)]
    return Work("`count`, range of 1%", cases)


def calls(data: Datasets) -> Iterator[Work]:
    yield from (find_one(data), equality(data), sorted_range(data), counting(data))
