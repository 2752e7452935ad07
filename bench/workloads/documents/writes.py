"""The write operations that are compared with dicts: puts, updates, swaps and deletes."""

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from bench.harness.baselines import PACKED, Packed, swap_packed, update_packed
from bench.harness.data import Access, Fields, Fresh, Uniform, document, document_id, name_of
from bench.harness.packing import pack, unpack
from bench.harness.rows import Row, Stores, batches_of, ids_of
from bench.harness.tables import VELOCITY
from bench.harness.timing import Case


class Written:
    """Builds the documents to write, and afterwards verifies that the store holds them."""

    def __init__(self, read: Callable[[str], Any]) -> None:
        self.read = read
        self.revision = 0

    def prepare(self, numbers: list[int]) -> list[tuple[str, Fields]]:
        self.revision += 1
        return [(document_id(number), document(number, self.revision)) for number in numbers]

    def batches(self, numbers: list[int]) -> Any:
        return batches_of(self.prepare(numbers))

    def check(self, numbers: list[int]) -> bool:
        number = numbers[-1]
        return dict(self.read(document_id(number))) == document(number, self.revision)


def our_put(collection: Any, access: Access) -> Case:
    put = collection.put

    def run(pairs: list[tuple[str, Fields]]) -> int:
        for id, fields in pairs:
            put(id, fields)
        return len(pairs)

    written = Written(collection.get)
    return Case(VELOCITY, access, written.prepare, run, len, written.check)


def our_put_many(collection: Any, access: Access) -> Case:
    put_many = collection.put_many

    def run(batches: list[list[tuple[str, Fields]]]) -> int:
        count = 0
        for pairs in batches:
            count += put_many(pairs)
        return count

    written = Written(collection.get)
    return Case(VELOCITY, access, written.batches, run, len, written.check)


def packed_put(packed: Packed, access: Access) -> Case:
    encode = pack

    def run(pairs: list[tuple[str, Fields]]) -> int:
        for id, fields in pairs:
            packed[id] = encode(fields)
        return len(pairs)

    written = Written(lambda id: unpack(packed[id]))
    return Case(PACKED, access, written.prepare, run, len, written.check)


def our_update(collection: Any, access: Access) -> Case:
    update = collection.update

    def run(ids: list[str]) -> int:
        for id in ids:
            update(id, {"priority": 11})
        return len(ids)

    def check(numbers: list[int]) -> bool:
        return collection.get(document_id(numbers[-1]))["priority"] == 11

    return Case(VELOCITY, access, ids_of, run, len, check)


def packed_update(packed: Packed, access: Access) -> Case:
    def run(ids: list[str]) -> int:
        for id in ids:
            update_packed(packed, id, {"priority": 11})
        return len(ids)

    return Case(PACKED, access, ids_of, run, len)


def ids_and_names(numbers: list[int]) -> list[tuple[str, str]]:
    return [(document_id(number), name_of(number)) for number in numbers]


def our_swap(collection: Any, access: Access) -> Case:
    """Every swap must succeed, because the expected field never changes."""
    swap = collection.compare_and_swap

    def run(targets: list[tuple[str, str]]) -> int:
        successes = 0
        for id, name in targets:
            successes += swap(id, {"name": name}, {"state": "done"}).success
        return successes

    def check(numbers: list[int]) -> bool:
        return collection.get(document_id(numbers[-1]))["state"] == "done"

    return Case(VELOCITY, access, ids_and_names, run, len, check)


def packed_swap(packed: Packed, access: Access) -> Case:
    def run(targets: list[tuple[str, str]]) -> int:
        successes = 0
        for id, name in targets:
            successes += swap_packed(packed, id, {"name": name}, {"state": "done"})
        return successes

    return Case(PACKED, access, ids_and_names, run, len)


def deleting(prepare: Callable[[list[int]], Any], batched: bool) -> Callable[[list[int]], Any]:
    """Return a `prepare` function that inserts the documents to delete and returns their ids."""

    def prepared(numbers: list[int]) -> Any:
        prepare(numbers)
        ids = ids_of(numbers)
        return batches_of(ids) if batched else ids

    return prepared


def our_delete(collection: Any, access: Access, batched: bool = False) -> Case:
    act = collection.delete_many if batched else collection.delete

    def put(numbers: list[int]) -> None:
        collection.put_many((document_id(number), document(number)) for number in numbers)

    def run(arguments: list[Any]) -> int:
        count = 0
        for argument in arguments:
            count += act(argument)
        return count

    def gone(numbers: list[int]) -> bool:
        return document_id(numbers[-1]) not in collection

    return Case(VELOCITY, access, deleting(put, batched), run, len, gone)


def packed_delete(packed: Packed, access: Access) -> Case:
    def put(numbers: list[int]) -> None:
        packed.update((document_id(number), pack(document(number))) for number in numbers)

    def run(ids: list[str]) -> int:
        for id in ids:
            del packed[id]
        return len(ids)

    return Case(PACKED, access, deleting(put, batched=False), run, len)


def write_rows(stores: Stores) -> Iterator[Row]:
    def row(title: str, our_case: Any, packed_case: Any, access: Any, detail: bool = True) -> Row:
        cases = stores.each_mode(lambda users: our_case(users, access(users)))
        return Row(title, [*cases, packed_case(stores.packed, access(stores.packed))], detail)

    def existing(store: Any) -> Access:
        return Uniform(stores.count)

    def new(store: Any) -> Access:
        """Start after the documents that earlier rows have added."""
        return Fresh(len(store))

    def unused(store: Any) -> Access:
        """Start above all other rows. Each round inserts the documents that it deletes."""
        return Fresh(1_000 * stores.count)

    yield row("`update`, one field", our_update, packed_update, existing, detail=False)
    yield row("`compare_and_swap`", our_swap, packed_swap, existing, detail=False)
    for title, our_case in (("`put`", our_put), ("`put_many(100)`", our_put_many)):
        yield row(f"{title}, existing ids", our_case, packed_put, existing)
        yield row(f"{title}, new ids", our_case, packed_put, new)
    yield row("`delete`", our_delete, packed_delete, unused)
    yield row("`delete_many(100)`", partial(our_delete, batched=True), packed_delete, unused)
