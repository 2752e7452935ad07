"""The read operations that are compared with dicts: single documents and batches of 100."""

from collections.abc import Callable, Iterator
from typing import Any

from bench.harness.baselines import PACKED, PLAIN, Packed, Plain
from bench.harness.data import Access, Hot, Uniform, Zipf
from bench.harness.packing import unpack
from bench.harness.rows import Row, Stores, ages_of, batches_of, ids_of
from bench.harness.tables import VELOCITY
from bench.harness.timing import Case

# Each reader takes a store and returns a loop that sums the ages of the given ids. The sum verifies
# the reads. Every loop calls a local name, so that all cases pay for the same lookups.


def read_plain(documents: Plain) -> Callable[[list[str]], int]:
    def run(ids: list[str]) -> int:
        total = 0
        for id in ids:
            total += documents[id]["age"]
        return total

    return run


def read_packed(documents: Packed) -> Callable[[list[str]], int]:
    decode = unpack

    def run(ids: list[str]) -> int:
        total = 0
        for id in ids:
            total += decode(documents[id])["age"]
        return total

    return run


def read_field(collection: Any) -> Callable[[list[str]], int]:
    get = collection.get

    def run(ids: list[str]) -> int:
        total = 0
        for id in ids:
            total += get(id)["age"]
        return total

    return run


def read_dict(collection: Any) -> Callable[[list[str]], int]:
    get = collection.get

    def run(ids: list[str]) -> int:
        total = 0
        for id in ids:
            total += get(id).to_dict()["age"]
        return total

    return run


def read_many(collection: Any) -> Callable[[list[list[str]]], int]:
    get_many = collection.get_many

    def run(batches: list[list[str]]) -> int:
        total = 0
        for ids in batches:
            for found in get_many(ids):
                total += found["age"]
        return total

    return run


def read_many_dicts(collection: Any) -> Callable[[list[list[str]]], int]:
    get_many = collection.get_many

    def run(batches: list[list[str]]) -> int:
        total = 0
        for ids in batches:
            for found in [each.to_dict() for each in get_many(ids)]:
                total += found["age"]
        return total

    return run


def our_read(
    collection: Any, access: Access, reader: Callable[[Any], Any], batched: bool = False
) -> Case:
    def prepare(numbers: list[int]) -> Any:
        ids = ids_of(numbers)
        return batches_of(ids) if batched else ids

    return Case(VELOCITY, access, prepare, reader(collection), ages_of)


def plain_read(plain: Plain, access: Access) -> Case:
    return Case(PLAIN, access, ids_of, read_plain(plain), ages_of)


def packed_read(packed: Packed, access: Access) -> Case:
    return Case(PACKED, access, ids_of, read_packed(packed), ages_of)


def read_rows(stores: Stores) -> Iterator[Row]:
    def row(
        title: str, order: type[Access], reader: Any, batched: bool = False, detail: bool = False
    ) -> Row:
        # Each case has its own sequence with the same seed, so all read the same documents.
        cases = [
            *stores.each_mode(lambda users: our_read(users, order(stores.count), reader, batched)),
            plain_read(stores.plain, order(stores.count)),
            packed_read(stores.packed, order(stores.count)),
        ]
        return Row(title, cases, detail)

    yield row("`get`, uniform", Uniform, read_dict)
    yield row("`get`, Zipf 0.99", Zipf, read_dict, detail=True)
    yield row("`get`, 64 hot documents", Hot, read_dict)
    yield row("`get_many(100)`", Uniform, read_many_dicts, batched=True)
    # VelocityDB decodes only that field, so these rows do not compare equal work.
    yield row("`get`, one field", Uniform, read_field, detail=True)
    yield row("`get`, one field, 64 hot documents", Hot, read_field, detail=True)
    yield row("`get_many(100)`, one field", Uniform, read_many, batched=True, detail=True)
