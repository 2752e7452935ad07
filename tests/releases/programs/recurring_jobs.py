"""Schedules by interval and by cron expression."""

import zoneinfo
from datetime import UTC, datetime, timedelta

import velocity

try:
    zone = zoneinfo.ZoneInfo("Europe/Paris")
except zoneinfo.ZoneInfoNotFoundError:
    zone = None
    print("not checked, tzdata is not installed: schedules in a time zone")

with velocity.open("data") as db:
    tasks = db.queue("tasks", lease=600)
    tasks.schedule(
        "report",
        {"kind": "sales"},
        cron="30 6 * * mon-fri",
        timezone=zone and zone.key,
        topic="reports",
        priority=2,
        key="sales",
    )
    tasks.schedule(name="backup", body=None, every=timedelta(days=1))
    tasks.schedule("month", 1, cron="@monthly")
    backup, month, report = tasks.schedules()
    assert isinstance(report, velocity.ScheduleInfo) and (
        backup.name,
        backup.every,
        backup.cron,
        backup.error,
    ) == ("backup", 86400, None, None)
    assert (report.body, report.topic, report.priority, report.key, report.cron) == (
        {"kind": "sales"},
        "reports",
        2,
        "sales",
        "30 6 * * mon-fri",
    )
    local = report.due.astimezone(zone or UTC)
    assert (
        (local.hour, local.minute) == (6, 30)
        and local.weekday() < 5
        and f"{month.due.astimezone(UTC):%d %H:%M}" == "01 00:00"
    )
    try:
        tasks.schedule("never", 1, cron="0 0 30 feb *")
    except velocity.QueryError:
        assert len(tasks.schedules()) == 3
    else:
        raise AssertionError

    tasks.schedule("poll", "news", every=0.05, topic="feeds")
    times = []
    for _ in range(3):
        with tasks.claim("feeds", wait=60) as job:
            name, _, time = job.id.rpartition("@")
            assert (name, job.body) == ("poll", "news")
            times.append(datetime.fromisoformat(time))
    assert (
        times[0] < times[1] < times[2]
        and tasks.unschedule("poll")
        and not tasks.unschedule(name="poll")
    )

with velocity.open("data") as db:
    db.queue("tasks").schedule("backup", "another body", every=86400)
    again = db.queue("tasks").schedules()[0]
    assert (again.body, again.due) == ("another body", backup.due)
