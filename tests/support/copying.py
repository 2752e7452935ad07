"""Data, workloads and scenarios for the tests of `velocity.copy` on any pair of databases."""

import random
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from datetime import datetime, timedelta, timezone

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually

MARKER = "_velocity_copy"
USERS = {"fields": {"seat": {"type": "int", "unique": True}, "role": {"type": "string", "default": "x"}}}  # fmt: skip
ODD = {
    "z": [1, 1.0, -0.0, float("nan"), 2**63 - 1, True, None, b"\0", {"b": 1, "a": {}}],
    "at": datetime(2020, 1, 2, 3, 4, 5, 678901, timezone(timedelta(hours=2))),
    "odd.name": {"$gt": 1, "": 2},
    "_v": "own",
}


def fill(db, consistency=None):
    users = db.create_collection("users", USERS, consistency=consistency, shard=False)
    users.put_many((f"u{n}", {"seat": n}) for n in range(20))
    users.update("u3", {"$inc": {"visits": 1}})
    things = db.create_collection("things", consistency=consistency or "strong")
    things.create_index(["kind", "-size"], where={"kind": {"$in": ["a", "b"]}}, name="by_kind")
    things.put_many((id, ODD) for id in ("a", "a\0", "é", "\uffff", "😀"))
    things.put("lease", {}, ttl=24 * 3600)


def documents(collection):
    """`repr` distinguishes types, field order and time zones, and includes the version."""
    return [(repr(each), each._times) for each in collection.scan()]


def contents(db):
    return {
        name: (
            db[name].schema,
            db[name].consistency,
            {each.name: (each.fields, each.unique, each.where) for each in db[name].indexes},
            documents(db[name]),
        )
        for name in db
    }


def churn(db, rng: random.Random) -> None:
    """Make one random change to `users`. Unique values move between documents."""
    users = db["users"]
    one, other = (f"u{n}" for n in rng.sample(range(30), 2))
    a, b = users.get_many([one, other])
    if a is None:
        with suppress(velocity.UniqueError):
            users.put(one, {"seat": rng.randrange(30)}, ttl=rng.choice([None, 24 * 3600]))
    elif b is None or rng.random() < 0.1:
        users.delete(one)
    else:
        users.update(one, {"seat": -1})
        users.update(other, {"seat": a["seat"]})
        users.update(one, {"seat": b["seat"]})


def churning(db):
    """Change `users` continuously. Yields a list that grows with each change."""
    return changing(lambda rng: [churn(db, rng)], 0.001)


@contextmanager
def changing(change, every):
    """Call `change(rng)` repeatedly in a thread. Yields a list of all the items that it returns."""
    done, changes, rng = threading.Event(), [], random.Random(1)

    def work():
        while not done.wait(every):
            changes.extend(change(rng))

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(work)
        try:
            yield changes
        finally:
            done.set()
            writer.result(DEADLINE)


class Interrupted(Exception):
    pass


def interrupt(source, target, **options) -> None:
    """Leave a copy unfinished, with all documents written."""

    def progress(state):
        if state.phase == "verifying":
            raise Interrupted

    with suppress(Interrupted):
        velocity.copy(source, target, progress=progress, **options)
    assert MARKER in target


def follow(source, target, *actions, **options):
    """Run each action once the copy has caught up, and stop it with the last.

    The copy waits during an action, so it finds all changes of the action at once.
    """
    stop, remaining = threading.Event(), list(actions)

    def progress(state):
        if state.caught_up and remaining:
            remaining.pop(0)()
            if not remaining:
                stop.set()

    with ThreadPoolExecutor(1) as pool:
        arguments = {"follow": True, "stop": stop, "progress": progress, **options}
        try:
            return pool.submit(velocity.copy, source, target, **arguments).result(DEADLINE)
        finally:
            stop.set()


@contextmanager
def following(source, target):
    """Follow in the background. The end of the block is the cut-over."""
    stop, states = threading.Event(), []
    with ThreadPoolExecutor(1) as pool:
        arguments = {"follow": True, "stop": stop, "progress": states.append}
        copying = pool.submit(velocity.copy, source, target, **arguments)

        def wait_for(condition):
            eventually(lambda: copying.done() or condition(states), every=0.05)
            assert not copying.done(), copying.result(0)

        try:
            yield wait_for
        finally:
            stop.set()
        copying.result(DEADLINE)


def check_live_move(source, target) -> None:
    """Follow a source whose documents, collections and definitions change."""
    fill(source, "strong")
    with following(source, target) as wait_for:
        with churning(source) as changes:
            wait_for(lambda states: any(each.phase == "following" for each in states))
            source.create_collection("later", consistency="strong").put("a", {"n": 1})
            source["things"].drop_index("by_kind")
            source["things"].evolve({"fields": {"size": {"type": "int", "default": 1}}})
            enough = len(changes) + 20
            wait_for(lambda states: len(changes) > enough and "later" in target)
        source["users"].put("last", {"seat": 99})
    assert contents(target) == contents(source)


def command(*arguments) -> Program:
    words = [sys.executable, "-m", "velocity", "copy", *map(str, arguments)]
    return Program(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def read_until(program: Program, start: str | tuple[str, ...]) -> None:
    lines = []
    while not lines or not lines[-1].startswith(start):
        lines.append(program.stderr.readline())
        assert lines[-1], "".join(lines)


def check_kills(source, source_place, target_place, rounds: int, step: float) -> None:
    """Kill copies ever later after their first progress line, and change the source in between."""
    rng = random.Random(rounds)
    for number in range(rounds):
        with command(source_place, target_place, "--follow") as program:
            read_until(program, ("copying", "verifying"))
            with suppress(subprocess.TimeoutExpired):
                program.wait(number * step)
            program.kill()
            assert program.wait(DEADLINE) == -signal.SIGKILL, program.stderr.read()
        for _ in range(10):
            churn(source, rng)
        source["wide"].delete(f"w{rng.randrange(100)}")
        source["wide"].put(f"w{rng.randrange(100)}", {"round": number})
        source.flush()
    with command(source_place, target_place) as program:
        assert program.wait(DEADLINE) == 0, program.stderr.read()


def unsharded(db):
    return {name for name in db.list_collections() if not db[name].shard}
