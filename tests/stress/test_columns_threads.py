"""Column reads with concurrent writers.

Invariants: a row is an atomic read of one document, so fields that are always written with equal
values are equal in it. A document that exists throughout has one row. No document has two.
"""

import random
import threading

import pytest

from support.threads import run_threads
from support.waiting import DEADLINE

WRITERS, READERS, FIXED, LOOSE = 3, 2, 3000, 500
READS = 25


def fields(number, size):
    text = f"{number}" * (number % size + 1)
    return {"a": number, "s": text, "x": {"a": number}, "t": text} | (
        {"odd": number} if number % 2 else {}
    )


@pytest.mark.slow
def test_each_row_is_an_atomic_read_of_one_document(store):
    users = store.open().create_collection("users")
    users.put_many((f"fixed{n}", fields(n, 9)) for n in range(FIXED))
    left = threading.Semaphore(0)
    ended = threading.Event()

    def write(thread):
        chance = random.Random(thread)
        while not ended.is_set():
            number = chance.randrange(1_000_000)
            if chance.random() < 0.5:
                users.put(f"fixed{chance.randrange(FIXED)}", fields(number, chance.choice([3, 40])))
            elif chance.random() < 0.6:
                users.put(f"loose{chance.randrange(LOOSE)}", fields(number, 9))
            else:
                users.delete(f"loose{chance.randrange(LOOSE)}")

    def read():
        for turn in range(READS):
            if turn % 2:
                ids, a, s, x, t, odd = (
                    c.objects() for c in users._columns([None, "a", "s", "x.a", "t", "odd"])
                )
            else:
                found = {c.name: c.objects() for c in users._columns(None)}
                ids, a, s, t, odd = (found[name] for name in ("_id", "a", "s", "t", "odd"))
                x = [value["a"] for value in found["x"]]
            assert a == x and s == t
            assert all(text.startswith(str(number)) for text, number in zip(s, a, strict=True))
            assert odd == [number if number % 2 else None for number in a]
            assert len(set(ids)) == len(ids)
            assert sum(id.startswith("fixed") for id in ids) == FIXED

    def work(number):
        if number < WRITERS:
            return write(number)
        try:
            read()
        finally:
            left.release()
            if number == WRITERS:
                for _ in range(READERS):
                    assert left.acquire(timeout=DEADLINE), "a reader is still running"
                ended.set()

    run_threads(work, WRITERS + READERS)
