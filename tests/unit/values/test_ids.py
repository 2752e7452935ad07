"""Generated ids: their format, their order, and uniqueness across threads and forks."""

import threading
import time

from support.clocks import engines_ahead
from support.processes.children import run_in_fork
from support.waiting import join
from velocity._core.engine import IdGenerator
from velocity.py.values import ids

DIGITS = set("0123456789ABCDEFGHJKMNPQRSTVWXYZ")


def test_format_and_order():
    made = [ids.new_id() for _ in range(5000)]
    assert made == sorted(made)
    assert len(set(made)) == len(made)
    assert all(len(id) == 26 and set(id) <= DIGITS for id in made)


def test_id_starts_with_the_timestamp():
    before = time.time_ns() // 1_000_000
    id = ids.new_id()
    after = time.time_ns() // 1_000_000
    assert ids.encode(before << 80)[:10] <= id[:10] <= ids.encode(after + 1 << 80)[:10]


def test_encoding_keeps_order():
    numbers = [0, 1, 31, 32, 1 << 79, 1 << 80, (1 << 128) - 1]
    assert [ids.encode(n) for n in numbers] == sorted(ids.encode(n) for n in numbers)
    assert ids.encode(0) == "0" * 26
    assert ids.encode((1 << 128) - 1) == "7" + "Z" * 25


def test_ids_increase_when_the_clock_stops_or_rewinds():
    first = ids.new_id()
    with engines_ahead(-3600):
        made = [first, *(ids.new_id() for _ in range(1000))]
    assert made == sorted(set(made))


def test_threads_generate_unique_ids():
    made = [[] for _ in range(4)]

    def work(own):
        own.extend(ids.new_id() for _ in range(2000))

    threads = [threading.Thread(target=work, args=(own,)) for own in made]
    for thread in threads:
        thread.start()
    for thread in threads:
        join(thread)
    assert len({id for own in made for id in own}) == 8000
    assert all(own == sorted(own) for own in made)


def test_forked_child_generates_different_ids():
    generate = IdGenerator().generate
    last = generate()

    def child():
        assert generate()[:16] > last[:16]  # the parent's next id differs in 32 bits and a carry

    with engines_ahead(-3600):
        assert run_in_fork(child) == ""
        assert last < generate() < last[:14] + "Z" * 12
