"""Every ISO 8601 form with a UTC offset parses the same way on every Python version."""

from datetime import UTC, datetime, timedelta

import pytest

from velocity.py.tools.formats.json_text import parse_time

NOON = datetime(2026, 5, 1, 12, tzinfo=UTC)


@pytest.mark.parametrize(
    ("fraction", "microseconds"),
    [
        ("", 0),
        (".5", 500_000),
        (",25", 250_000),
        (".123", 123_000),
        (".123456", 123_456),
        (".123456789", 123_456),
    ],
)
@pytest.mark.parametrize("zone", ["Z", "z", "+00:00", "+02:00", "-0330", "+01"])
def test_fractions_of_any_length(fraction, microseconds, zone):
    time = parse_time(f"2026-05-01T12:00:00{fraction}{zone}")
    east = time.utcoffset()
    assert time + east == NOON + timedelta(microseconds=microseconds)
    assert east == {
        "+02:00": timedelta(hours=2),
        "-0330": timedelta(hours=-3.5),
        "+01": timedelta(hours=1),
    }.get(zone, timedelta(0))


@pytest.mark.parametrize(
    "text",
    ["", "2026-05-01", "2026-05-01T12:00:00", "2026-05-01T12:00:00.Z", "2026-13-01T00:00:00Z"],
)
def test_invalid_datetime_is_rejected(text):
    with pytest.raises(ValueError):
        parse_time(text)
