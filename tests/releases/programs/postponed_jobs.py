"""Postponed jobs, the slots of a key, and schedules with `overlap=False` and `L`."""

from datetime import UTC, datetime, timedelta

import velocity

with velocity.open("data") as db:
    tasks = db.queue("tasks", lease=600)
    tasks.configure(key_limit=2)
    tasks.put("reminder", id="reminder", key="tenant")
    assert tasks.claim().release(delay=timedelta(days=1))
    info = tasks.get("reminder")
    assert (info.state, info.attempts) == ("delayed", 0)
    assert info.due > datetime.now(UTC) + timedelta(hours=23)

    tasks.put_many(["a", "b", "c"], key="tenant")
    first, second = tasks.claim(), tasks.claim()
    assert (first.body, second.body, tasks.claim()) == ("a", "b", None)
    assert first.done() and tasks.claim(wait=60).body == "c"

    tasks.schedule("invoices", None, cron="0 6 L * *", overlap=False)
    tasks.schedule("report", None, every=3600)
    invoices, report = tasks.schedules()
    assert (invoices.overlap, report.overlap) == (False, True)
    assert (invoices.due + timedelta(days=1)).day == 1
