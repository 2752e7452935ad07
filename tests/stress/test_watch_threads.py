"""Concurrent writers and watches.

Invariants: every watch sees each change once and in the same order, and replaying the changes gives
the final contents. Compaction and watches that start late do not affect this.
"""

import random
import threading

from support.store import contents
from support.threads import run_threads
from support.waiting import DEADLINE, eventually, repeat_until
from support.watching import drain, places, plain, replay

WRITERS, WATCHES, TURNS = 4, 3, 600


def write(users, thread):
    chance = random.Random(thread)
    for turn in range(TURNS):
        id, n = f"u{chance.randrange(40)}", thread * TURNS + turn
        chosen = chance.randrange(8)
        if chosen < 5:
            users.put(id, {"n": n, "text": "x" * (n % 300)})
        elif chosen == 5:
            users.delete(id)
        elif chosen == 6:
            users.put_many((f"u{chance.randrange(40)}", {"n": n + k}) for k in range(10))
        else:
            users.put(f"t{n}", {"n": n}, ttl=0.001)


def test_every_watch_sees_the_same_changes(small_segments, store):
    check_watches(store.open())


def test_every_watch_sees_the_same_changes_with_sync_writes(small_segments, durable):
    check_watches(durable.open(sync_writes=True))


def check_watches(db):
    users, other = db.create_collection("users"), db.create_collection("other")
    left = threading.Semaphore(0)
    seen = [[] for _ in range(WATCHES)]
    watches = [users.watch() for _ in range(WATCHES)]

    def work(number):
        if number < WRITERS:
            try:
                write(users if number else other, number)
                if not number:
                    write(users, number)
            finally:
                left.release()
        elif number < WRITERS + WATCHES:
            events, watch = seen[number - WRITERS], watches[number - WRITERS]
            while not (events and events[-1].id == "end"):
                events.append(watch.next(DEADLINE))
        else:
            for _ in range(WRITERS):
                for _ in repeat_until(lambda: left.acquire(timeout=0.01)):
                    db.compact()
            # Counting removes what has expired.
            eventually(lambda: len(users) == sum(id[0] == "u" for id in users))
            users.put("end", {})

    run_threads(work, WRITERS + WATCHES + 1)
    assert all(plain(events) == plain(seen[0]) for events in seen)
    assert all(places(events) == places(seen[0]) for events in seen)
    assert replay(seen[0]) == contents(users)


def test_threads_that_share_a_watch(store):
    """Each change goes to one thread, and each thread gets its changes in order."""
    users = store.open().create_collection("users")
    shared, alone = users.watch(), users.watch()

    def work(number):
        if not number:
            for turn in range(TURNS):
                users.put_many((f"u{n}", {}) for n in range(1 + turn % WATCHES))
            users.put_many((f"end{n}", {}) for n in range(WATCHES))
            return []
        events = []
        while not (events and events[-1].id.startswith("end")):
            events.append(shared.next(DEADLINE))
        places(events)
        return events

    taken = [event for events in run_threads(work, WATCHES + 1) for event in events]
    assert sorted(places([event]) for event in taken) == [places([e]) for e in drain(alone)]


def test_resumed_watches_see_every_change(small_segments, store):
    """Each watch resumes where the previous one ended."""
    db = store.open()
    users = db.create_collection("users")
    keeper = users.watch()  # pins the history against compaction and the ring buffer
    begin = db.stats().sequence

    def work(number):
        if number < WRITERS:
            write(users, number)
            users.put(f"end{number}", {})
            return None
        events, ends, since = [], 0, begin
        while ends < WRITERS:
            with users.watch(since=since) as watch:
                for _ in range(50):
                    events.append(watch.next(60))
                    ends += events[-1].id.startswith("end")
                    if ends == WRITERS:
                        break
            since = events[-1]
        return events

    first, *others = run_threads(work, WRITERS + 2)[WRITERS:]
    count = min(len(first), *map(len, others))
    assert all(plain(events[:count]) == plain(first[:count]) for events in others)
    assert places(first)
    state = replay(first)
    assert {f"end{n}" for n in range(WRITERS)} <= state.keys()
    keeper.close()
