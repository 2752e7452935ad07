"""The history behind the console's charts."""

import random

import pytest

import velocity
from support.console import console, fetch, request
from support.waiting import eventually
from velocity._core.engine import TIME_BOUNDS
from velocity.py.tools.console import sampler
from velocity.py.tools.console.history import POINTS_MAX, RANGES, SILENCE_MAX, History, Sample

BUCKET = 5


def sample(time, writes, instance="a", **figures):
    times = [writes * (at == BUCKET) for at in range(len(TIME_BOUNDS) + 1)]
    calls = {"put": {"count": writes, "times": times}}
    return Sample(time, instance, {"writes": writes, "documents": writes, **figures}, calls)


def points(history, now, name="5m"):
    return history.read(name, now, now)["points"]


@pytest.mark.parametrize("name", RANGES)
def test_rates_add_up_to_the_counter(name):
    choose, history, time, writes = random.Random(1), History(), 0.0, 0
    history.add(sample(time, writes))
    while time < 280:
        time, writes = time + choose.randrange(4, 16) / 8, writes + choose.randrange(1, 100)
        history.add(sample(time, writes))
    found = points(history, time, name)
    for series in ("written", "writes"):
        total = sum(b[series] * (b["time"] - a["time"]) for a, b in zip(found, found[1:]))
        assert total == pytest.approx(writes)
    assert found[-1]["documents"] == writes and found[-1]["reads"] == 0
    assert TIME_BOUNDS[BUCKET - 1] < found[-1]["writes_p99"] <= TIME_BOUNDS[BUCKET]
    assert "reads_p99" not in found[-1] and "memory_usage" not in found[-1]


@pytest.mark.parametrize(
    ("fails", "after", "is_restart"),
    [
        (True, sample(12, 500), False),
        (False, sample(11 + SILENCE_MAX, 500), False),
        (False, sample(11, 5), False),
        (False, sample(11, 500, "b"), True),
        (True, sample(12, 500, uptime=1), True),
    ],
    ids=["outage", "suspended", "counters-reset", "failover", "restart"],
)
@pytest.mark.parametrize("name", ["5m", "24h"])
def test_no_rate_spans_an_interruption(name, fails, after, is_restart):
    history = History()
    for time in range(11):
        history.add(sample(time, 10 * time, uptime=100 + time))
    if fails:
        history.interrupt()
    history.add(after)
    history.add(sample(after.time + 1, after.figures["writes"] + 10, after.instance))
    *_, last, first, following = found = points(history, after.time + 1, name)
    assert {point["written"] for point in found if not point.get("gap")} == {10}
    assert (last["time"], first["time"], first["restart"]) == (10, after.time, is_restart)
    assert first["gap"] and "written" not in first and "gap" not in following


def test_the_history_is_bounded():
    history = History()
    for time in range(0, 2000):
        history.add(sample(time, time, instance=time // 2))
    assert len(points(history, 2000, "24h")) <= POINTS_MAX + 1
    assert min(point["time"] for point in points(history, 2000)) >= 2000 - 300
    assert points(history, 200_000, "24h") == []


def test_the_server_samples_without_a_browser(monkeypatch):
    monkeypatch.setattr(sampler, "INTERVAL", 0.01)
    with velocity.open() as db, console(db) as page:
        db.create_collection("users").put_many((str(n), {}) for n in range(7))
        found = eventually(
            lambda: [p for p in fetch(page.url, "history")["points"] if p["documents"] == 7]
        )
        assert found[0]["written"] > 0 and "disk_usage" not in found[0]
        assert fetch(page.url, "history", range="24h")["step"] == 480
        assert request(page.url, "history", range="1y")[0] == 400
