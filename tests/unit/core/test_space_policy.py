"""The policy for disk space, as a table of logs and the steps that it decides for them."""

import random

import pytest

from velocity._core.testing.storage import space_decide

MIB, SECOND = 1 << 20, 10**9
HOUR, DAY, NOW = 3600, 86_400, 10**18
ACTIVE, LOG, STORED, COMPRESSED = range(4)
ACTIONS = ("none", "roll", "remove", "rewrite", "compress")
IDLE, SHORT, FULL, ALL = {"idle": True}, {"free": 40}, {"demand": 1, "free": 0}, {"demand": 2}
RETAINED = {"history": 32}


def segment(live, dead=0, tombstones=0, *, form=LOG, age=1, cleaned=None, **flags):
    """Sizes are in MiB, and times in seconds before now."""
    sizes = {"live": int(live * MIB), "dead": int(dead * MIB), "tombstones": int(tombstones * MIB)}
    times = {
        "newest": NOW - age * SECOND,
        "cleaned": 0 if cleaned is None else NOW - cleaned * SECOND,
    }
    size = sum(sizes.values())
    return {"form": form, "size": size, "unread": False, "skipped": False} | sizes | times | flags


def decide(segments, *, free=100_000, history=0, history_age=DAY, idle=False, demand=0):
    return space_decide(
        segments,
        disk_used=sum(each["size"] for each in segments),
        disk_free=free * MIB,
        output_size=16 * MIB,
        history_size=history * MIB,
        history_age=history_age * SECOND,
        now=NOW,
        idle=idle,
        demand=demand,
    )


def step(segments, **state):
    plan = decide(segments, **state)
    action = ACTIONS[plan["action"]]
    if action in ("none", "roll"):
        return action
    compressed = " compressed" if action == "rewrite" and plan["compress"] else ""
    return f"{action} {plan['first']}:{plan['end']}{compressed}"


CLEAN, DEAD, THIRD, SPARSE = segment(16), segment(0, 16), segment(11, 5), segment(3, 13)
DELETES, TINY = segment(0, 0, 16), segment(0.001)
TABLE = {
    "an empty log": ([], ALL, "none"),
    "dead segments are free to remove": ([CLEAN, DEAD, DEAD, CLEAN], {}, "remove 1:3"),
    "under load, half may be garbage": ([SPARSE, CLEAN], {}, "none"),
    "beyond that, the emptiest goes": ([segment(7, 9), SPARSE, THIRD], {}, "rewrite 1:2"),
    "with similar neighbors": ([segment(4, 12), SPARSE, THIRD], {}, "rewrite 0:2"),
    "as far as they fit": ([SPARSE] * 9, {}, "rewrite 0:5"),
    "a nearly dead one goes anyway": ([CLEAN, segment(1, 15), CLEAN], {}, "rewrite 1:2"),
    "when idle, a sixth may be garbage": ([THIRD, THIRD], IDLE, "rewrite 0:1 compressed"),
    "also on a short disk": ([THIRD, THIRD], SHORT, "rewrite 0:1 compressed"),
    "which has less free than used": ([THIRD] * 20, {"free": 300}, "rewrite 0:1 compressed"),
    "but not more": ([THIRD] * 20, {"free": 330}, "none"),
    "little garbage is not worth it": ([segment(0.1, 0.9)], IDLE, "none"),
    "unless the disk is full": ([segment(0.1, 0.9), CLEAN], FULL, "rewrite 0:1 compressed"),
    "a write does not rewrite everything": ([segment(15, 1)], FULL, "none"),
    "compact does, in order": ([segment(15, 1), SPARSE], ALL, "rewrite 0:1 compressed"),
    "the active segment fills up": ([segment(0, 9, form=ACTIVE)], {}, "none"),
    "unless it is idle": ([segment(0, 9, form=ACTIVE)], IDLE, "roll"),
    "a skipped one stays": ([DEAD | {"skipped": True}, DEAD], ALL, "remove 1:2"),
    "history is retained": ([DEAD] * 3, RETAINED | IDLE, "remove 0:1"),
    "at least its size": ([DEAD, DEAD, segment(1, form=ACTIVE)], RETAINED, "none"),
    "up to its age": ([segment(0, 16, age=DAY + 1), DEAD], RETAINED, "remove 0:1"),
    "or longer, if it is small": ([segment(0, 0.5, age=DAY + 1)], RETAINED | IDLE, "none"),
    "as a whole": ([segment(0, 0.5, age=DAY + 1)] * 3, RETAINED, "remove 0:3"),
    "and space is not needed": ([segment(0, 0.5, age=DAY + 1)], RETAINED | FULL, "remove 0:1"),
    "within half of the free space": ([DEAD, DEAD], RETAINED | SHORT, "remove 0:1"),
    "not on a full disk": ([DEAD, DEAD], RETAINED | FULL, "remove 0:2"),
    "nor by compact": ([DEAD, DEAD], RETAINED | ALL, "remove 0:2"),
    "nor before a gap": ([DEAD, segment(1, form=STORED), DEAD], RETAINED, "remove 0:1"),
    "restarts keep it": ([TINY] * 1000, RETAINED, "none"),
    "up to a limit": ([TINY] * 1040, RETAINED, "rewrite 0:40"),
    "a few small files stay": ([TINY] * 33, {}, "none"),
    "many are merged": ([TINY] * 34, {}, "rewrite 0:34"),
    "tombstones hide older puts": ([THIRD, *[CLEAN] * 4, DELETES], {}, "none"),
    "unless those are gone": ([segment(11, 5, cleaned=0), DELETES], {}, "remove 1:2"),
    "or go with them": ([DEAD, DELETES], {}, "remove 0:2"),
    "many force a rewrite": ([CLEAN, segment(15, 1), DELETES], {}, "rewrite 1:2"),
    "changing data is not compressed": ([segment(16, form=STORED)], {}, "none"),
    "idle data is": ([segment(16, form=STORED)], IDLE, "compress 0:1"),
    "so is old data": ([segment(16, form=STORED, age=HOUR + 1)], {}, "compress 0:1"),
    "but only once": ([segment(16, form=COMPRESSED)], ALL, "none"),
    "not at the cost of 256 MiB of history": ([CLEAN] * 16, IDLE, "none"),
    "only beyond that": ([CLEAN] * 17, IDLE, "compress 0:1"),
    "and never before it is read": ([segment(16, unread=True)], ALL, "none"),
}


@pytest.mark.parametrize(("segments", "state", "expected"), TABLE.values(), ids=TABLE)
def test_the_next_step(segments, state, expected):
    assert step(segments, **state) == expected


def test_writers_are_slowed_down_gradually():
    percents = [decide([CLEAN] * 10 + [DEAD] * count)["slowdown"] for count in range(40)]
    assert percents[:13] == [0] * 13 and percents[-1] == 400
    assert all(0 <= after - before <= 25 for before, after in zip(percents, percents[1:]))


def test_nobody_waits_for_garbage_that_must_stay():
    assert decide([DEAD] + [DEAD | {"skipped": True}] * 100)["slowdown"] == 0
    assert decide([DEAD] * 101, history=1600)["slowdown"] == 0


def apply(plan, log):
    inputs = log[plan["first"] : plan["end"]]
    if ACTIONS[plan["action"]] == "roll":
        log[-1]["form"] = LOG
        return
    live = sum(each["live"] for each in inputs)
    needed = sum(each["tombstones"] for each in inputs if each["newest"] > plan["clean_until"])
    assert ACTIONS[plan["action"]] != "remove" or not live + needed
    form = COMPRESSED if plan["compress"] else STORED
    output = segment(live / MIB, 0, needed / MIB, form=form, cleaned=0)
    output["newest"] = inputs[-1]["newest"]
    log[plan["first"] : plan["end"]] = [output] * bool(live + needed)


@pytest.mark.parametrize(("state", "share"), [({}, 0.75), (IDLE, 0.25), (FULL, 0.15), (ALL, 0)])
def test_the_steps_end_with_little_garbage(state, share):
    for seed in range(100):
        rng = random.Random(seed)
        scales = rng.choices([0, 0.01, 1, 8], k=3)
        log = [
            segment(*(rng.choice([0, rng.random()]) * each for each in scales), age=100 * age)
            for age in range(rng.randint(1, 60), 0, -1)
        ]
        log[-1]["form"] = ACTIVE
        for _ in range(4 * len(log) + 1):
            if not (plan := decide(log, **state))["action"]:
                break
            apply(plan, log)
        else:
            pytest.fail(f"seed {seed} does not end")
        garbage = sum(each["size"] - each["live"] for each in log if each["form"] != ACTIVE)
        assert garbage <= share * (sum(each["size"] for each in log) + 8 * MIB), seed
