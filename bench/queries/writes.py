"""Writes with and without indexes. They modify the documents, so they must run last."""

from collections.abc import Iterator
from typing import Any

from bench.harness.data import Access, Fields, Fresh, Uniform, document_id
from bench.harness.timing import Case
from bench.queries.documents import person, priority_of
from bench.queries.rows import Datasets, Work

UNINDEXED, INDEXED = "No index", "Two indexes"


def writes(data: Datasets) -> Iterator[Work]:
    """Both cases write the same documents. Replacing a document changes one indexed field."""

    def case(name: str, collection: Any, access: Access) -> Case:
        revision = 0

        def prepare(numbers: list[int]) -> list[tuple[str, Fields]]:
            nonlocal revision
            revision += 1
            return [(document_id(number), person(number, revision)) for number in numbers]

        def run(pairs: list[tuple[str, Fields]]) -> int:
            for id, fields in pairs:
                collection.put(id, fields)
            return len(pairs)

        def check(numbers: list[int]) -> bool:
            last, indexed = numbers[-1], name == INDEXED
            id = document_id(last)
            query = {"state": person(last)["state"], "priority": priority_of(last, revision)}
            found = collection.find(query) if indexed else [collection[id]]
            return any(each.id == id and each.fields == person(last, revision) for each in found)

        return Case(name, access, prepare, run, len, check)

    for title, order in (("`put`, new id", Fresh), ("`put`, existing id", Uniform)):
        cases = [
            case(INDEXED, data.two, order(data.count)),
            case(UNINDEXED, data.bare, order(data.count)),
        ]
        yield Work(title, cases)
