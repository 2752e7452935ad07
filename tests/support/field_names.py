"""Documents whose maps have ids as keys, and a program that writes them until it is killed."""

import itertools
import os
import random
import signal
import sys
import threading

import velocity
from support.waiting import join
from velocity._core import engine

WRITERS = 3
STEPS = 60  # of each writer in one run of the program
KEYS = [f"user-{n:03}-key" for n in range(40)]


def flood(prefix: str = "key") -> dict:
    """A document with more map keys than a collection gives numbers to."""
    return {"read_by": {f"{prefix}-{n:032}": True for n in range(8000)}}


def change(seed: int, writer: int, step: int) -> tuple[str, dict | None]:
    """The id that a step writes, and its fields or None. Keys keep vanishing and returning."""
    rng = random.Random(f"{seed} {writer} {step}")
    id, kind = f"{writer}-{rng.randrange(3)}", rng.random()
    if kind < 0.4:
        return id, None
    likes = dict.fromkeys(rng.sample(KEYS, 3), step)
    fields = {"likes": likes, "replies": [{rng.choice(KEYS): None}], rng.choice(KEYS): step}
    return id, fields | flood() if kind > 0.99 else fields


def expected(seed: int, progress: dict[int, int]) -> dict[str, dict]:
    """The documents after each writer has taken its number of steps."""
    steps = ((writer, step) for writer, count in progress.items() for step in range(count))
    latest = dict(change(seed, *each) for each in steps)
    return {id: fields for id, fields in latest.items() if fields is not None}


def progress_of(db) -> dict[int, int]:
    return {int(each.id): each["steps"] for each in db["progress"].scan()}


def _write(db, seed: int, writer: int) -> None:
    first = progress_of(db).get(writer, 0)
    for step in range(first, first + STEPS):
        id, fields = change(seed, writer, step)
        with db.transaction() as tx:
            if fields is None:
                tx.delete("posts", id)
            else:
                tx.put("posts", id, fields)
            tx.put("progress", str(writer), {"steps": step + 1})
            if step % 10 == writer:
                db.compact()
        os.write(sys.stdout.fileno(), f"{writer} {step + 1}\n".encode())


def main(path: str, mode: str, seed: int, lifetime: int) -> None:
    """Write and compact in several threads, and die after `lifetime` events of file operations."""
    events = itertools.count()
    engine.file_watch(lambda *_: next(events) == lifetime and os.kill(os.getpid(), signal.SIGKILL))
    threading.excepthook = lambda failure: sys.excepthook(*failure[:3]) or os._exit(1)
    with velocity.open(path, storage_mode=mode) as db:
        threads = [threading.Thread(target=_write, args=(db, seed, n)) for n in range(WRITERS)]
        for thread in threads:
            thread.start()
        for thread in threads:
            join(thread)
    engine.file_watch(None)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4]))
