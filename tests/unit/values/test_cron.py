"""Five-field cron expressions, against a daemon that looks at the clock every minute."""

import calendar
import random
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from velocity import QueryError
from velocity.py.values.cron import parse

UTC, MINUTE = UTC, timedelta(minutes=1)
RANGES = (0, 59), (0, 23), (1, 31), (1, 12), (0, 7)
CHANGES = [
    ("UTC", "2024-02-29T00:00"),
    ("America/New_York", "2026-03-08T07:00"),
    ("America/New_York", "2026-11-01T06:00"),
    ("America/Sao_Paulo", "2018-11-04T03:00"),  # at midnight
    ("America/Sao_Paulo", "2018-02-18T02:00"),
    ("Australia/Lord_Howe", "2024-10-05T15:30"),  # by half an hour
    ("Australia/Lord_Howe", "2024-04-06T15:00"),
    ("Antarctica/Troll", "2026-10-25T01:00"),  # by two hours
    ("Pacific/Apia", "2011-12-30T10:00"),  # by a day
]


def random_field(rng, low, high):
    """Return a field's text and its values."""
    texts, values = [], set()
    for _ in range(rng.randint(1, 3)):
        first, last = sorted(rng.choices(range(low, high + 1), k=2))
        step = rng.randint(2, 7)
        text, allowed = rng.choice(
            [
                (f"{first}", [first]),
                (f"{low}-{last}", range(low, last + 1)),
                (f"{first}-{last}/{step}", range(first, last + 1, step)),
                (f"*/{step}", range(low, high + 1, step)),
            ]
        )
        texts.append(text)
        values.update(allowed)
    return ",".join(texts), values


def daemon_runs(fields, clock):
    """`clock` has the time in UTC and the local time of each minute."""
    texts, (minutes, hours, days, months, weekdays) = zip(*fields)

    def matches(wall):
        on_day = wall.day in days, bool({wall.isoweekday(), wall.isoweekday() % 7} & {*weekdays})
        combine = all if "*" in (texts[2], texts[4]) else any
        on_time = wall.minute in minutes and wall.hour in hours
        return on_time and wall.month in months and combine(on_day)

    latest = clock[0][1]
    for moment, wall in clock[1:]:
        passed = [wall - n * MINUTE for n in range((wall - latest) // MINUTE)]
        latest = max(latest, wall)
        if any(map(matches, [wall] if "*" in (texts[0][0], texts[1][0]) else passed)):
            yield moment


@pytest.mark.parametrize("count", [4, pytest.param(100, marks=pytest.mark.slow)])
@pytest.mark.parametrize("seed", [0], indirect=True)
@pytest.mark.parametrize("name, change", CHANGES)
def test_runs_are_those_of_a_daemon(name, change, seed, count):
    rng, zone = random.Random(f"{seed}{change}"), ZoneInfo(name)
    middle = datetime.fromisoformat(change).replace(tzinfo=UTC)
    moments = [middle + n * MINUTE for n in range(-300, 1500)]
    clock = [(each, each.astimezone(zone).replace(tzinfo=None)) for each in moments]
    for _ in range(count):
        fields = [
            ("*", range(low, high + 1)) if rng.random() < stars else random_field(rng, low, high)
            for (low, high), stars in zip(RANGES, [0.1, 0.1, 0.7, 0.9, 0.7])
        ]
        text, runs = " ".join(text for text, _ in fields), list(daemon_runs(fields, clock))
        for now in [*runs[:100], *(middle + rng.uniform(-200, 200) * MINUTE for _ in range(30))]:
            found = parse(text).next_run(now, zone)
            expected = next((run for run in runs if run > now), None)
            assert (found if found and found <= moments[-1] else None) == expected, (text, now)


@pytest.mark.parametrize("name", ["UTC", "Europe/Berlin", "America/Havana", "Pacific/Kiritimati"])
@pytest.mark.parametrize("year", [1994, 2004, 2021, 2024, 2100])
@pytest.mark.parametrize("seed", [0], indirect=True)
def test_the_last_day_is_that_of_the_calendar(name, year, seed):
    """Berlin's clock changes on the last days of October 2021 and March 2024, and Havana's
    changes at midnight. Kiritimati had no 31 December 1994.
    """
    rng, zone = random.Random(f"{seed}{name}{year}"), ZoneInfo(name)
    moments = [datetime(year, 1, 3, tzinfo=UTC) + n * 60 * MINUTE for n in range(368 * 24)]
    walls = [each.astimezone(zone).replace(tzinfo=None) for each in moments]
    for hour in 0, 2, 23:
        day, weekday = rng.choice([None, 1, 15, 29, 31]), rng.choice([None, None, 0, 3])
        days = rng.sample([rng.choice("Ll"), str(day or "L")], 2)
        text = f"0 {hour} {','.join(days)} * {'*' if weekday is None else weekday}"
        now, latest = moments[0], walls[0]
        for moment, wall in zip(moments, walls):
            passed = [wall - n * 60 * MINUTE for n in range((wall - latest) // (60 * MINUTE))]
            latest = max(latest, wall)
            if any(
                each.day in (day, calendar.monthrange(each.year, each.month)[1])
                or each.isoweekday() % 7 == weekday
                for each in passed
                if each.hour == hour
            ):
                now = parse(text).next_run(now, zone)
                assert now == moment, text
        assert now.month in (12, 1) and now > moments[0]


@pytest.mark.parametrize("days", ["L-1", "1-L", "L/2", "*/L", "LW", "5L", "32"])
def test_the_last_day_is_not_a_number(days):
    with pytest.raises(QueryError, match="day of month"):
        parse(f"0 0 {days} * *")


@pytest.mark.parametrize("text", ["L * * * *", "* L * * *", "* * * L *", "* * * * L"])
def test_only_the_day_of_the_month_has_a_last_value(text):
    with pytest.raises(QueryError, match="expected a number"):
        parse(text)


@pytest.mark.parametrize(
    "text, now, runs",
    [
        ("30 2 * * *", "2026-03-29T00:00", ["03-29 03:00 CEST", "03-30 02:30 CEST"]),
        ("0 0 L feb *", "2027-01-01T00:00", ["02-28 00:00 CET", "02-29 00:00 CET"]),
        ("0,30 2,3 * * *", "2026-03-29T00:00", ["03-29 03:00 CEST", "03-29 03:30 CEST"]),
        ("30 2 * * *", "2026-10-25T00:00", ["10-25 02:30 CEST", "10-26 02:30 CET"]),
        ("30 * * * *", "2026-03-29T01:00", ["03-29 01:30 CET", "03-29 03:30 CEST"]),
        ("30 * * * *", "2026-10-25T02:00", ["10-25 02:30 CEST", "10-25 02:30 CET"]),
        ("@hourly", "2026-10-25T01:00", ["10-25 02:00 CEST", "10-25 02:00 CET"]),
        ("0 0 29 feb *", "2096-03-01T00:00", ["02-29 00:00 CET"]),  # eight years later
    ],
)
def test_runs_in_paris(text, now, runs):
    zone = ZoneInfo("Europe/Paris")
    moment = datetime.fromisoformat(now).replace(tzinfo=zone).astimezone(UTC)
    for expected in runs:
        moment = parse(text).next_run(moment, zone)
        assert f"{moment.astimezone(zone):%m-%d %H:%M %Z}" == expected


@pytest.mark.parametrize(
    "field, days",
    [("7", [0]), ("0-0", [0]), ("5-7", [0, 5, 6]), ("SAT-sun", [0, 6]), ("1/2", [1, 3, 5])],
)
def test_sunday_is_at_both_ends_of_the_week(field, days):
    assert list(parse(f"0 0 * * {field}").weekdays) == days


@pytest.mark.parametrize("count", [2000, pytest.param(100_000, marks=pytest.mark.slow)])
@pytest.mark.parametrize("seed", [0], indirect=True)
def test_any_text_is_rejected_or_has_a_later_run(seed, count):
    rng, now, accepted = random.Random(seed), datetime(2026, 3, 29, tzinfo=UTC), 0
    pieces = [*"0123789*?/,-@ \n\0L#²٣\ud800", "", "sun", "FEB", "31", "9" * 5000]
    for _ in range(count):
        text = list(rng.choice(["* * * * *", "1-5/2 2,3 30 2 0", "0 0 */2 jan mon-fri", "@daily"]))
        for _ in range(rng.randint(1, 3)):
            at = rng.randrange(len(text))
            text[at : at + rng.randint(0, 1)] = [rng.choice(pieces)]
        try:
            expression = parse("".join(text))
        except QueryError as error:
            assert str(error).startswith("cron expression") and len(str(error)) < 500
            continue
        accepted += 1
        run = expression.next_run(now, ZoneInfo("Europe/Paris"))
        assert run > now if run else min(expression.days) > 29
    assert accepted > count / 50
