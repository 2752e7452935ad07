"""Random documents through every export and import format: they round-trip, or the error gives the
cause.

A type that a format lacks is converted as docs/reference/export.md describes; `as_read` implements
that.
"""

import math
import random
from datetime import UTC, datetime, timedelta, timezone

import pytest

import velocity
from velocity.py.tools.cli import main

pytestmark = pytest.mark.slow

pytest.importorskip("bson")
pytest.importorskip("msgpack")
pytest.importorskip("openpyxl")
pytest.importorskip("pyarrow")
pytest.importorskip("ruamel.yaml")

TEXTS = [
    "", "a", "0150", "34", "1.5", "true", "=1+1", "+47 912", " x ", "a,b", '"q"', "l1\nl2", "é", "null", "NaN", "-", "'x", "😀",
    "a\tb", "1e999", "[1]", "{}", "\ufeffb", "'=1", "# x", "2024-02-29", "2024-02-29T10:00:00+00:00", "x\x00", "total", "```",
]  # fmt: skip
ZONES = [UTC, timezone(timedelta(hours=5, minutes=30))]
NAMES = ["a", "b", "c", "name", "x.y", "Total", "é", "n 1"]
INNER = ["a", "b", "$x", "$date", "$time", "$object", "a.b", "", "é"]
KINDS = {  # each with a sample value that determines the column's type
    "bool": (True, lambda rng: rng.random() < 0.5),
    "int": (
        7,
        lambda rng: rng.choice(
            [0, 1, -1, 2**31, 2**53 + 1, -(2**63), 2**63 - 1, rng.randrange(1000)]
        ),
    ),
    "float": (
        0.5,
        lambda rng: rng.choice(
            [-1.5, 2.0, 1e300, 5e-324, math.inf, -math.inf, math.nan, -0.0, 0.1]
        ),
    ),
    "text": ("word", lambda rng: rng.choice(TEXTS)),
    "time": (
        datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC),
        lambda rng: datetime(
            rng.choice([1969, 2024, 9998]),
            rng.randrange(1, 13),
            3,
            4,
            5,
            6,
            rng.choice([0, 1, 123456, 123000]),
            rng.choice(ZONES),
        ),
    ),
}
NESTED = ["json", "msgpack", "bson", "yaml"]
TABLES = ["parquet", "arrow", "sqlite", "xlsx", "csv", "tsv"]


def anything(rng, depth=2):
    chance = rng.random()
    if depth and chance < 0.15:
        return [anything(rng, depth - 1) for _ in range(rng.randrange(3))]
    if depth and chance < 0.35:
        return {rng.choice(INNER): anything(rng, depth - 1) for _ in range(rng.randrange(3))}
    if chance < 0.45:
        return rng.choice([None, b"", b"\x00\xff"])
    return rng.choice(list(KINDS.values()))[1](rng)


def trees(rng):
    return {
        f"d{n}": {rng.choice(NAMES): anything(rng) for _ in range(rng.randrange(5))}
        for n in range(8)
    }


def table(rng):
    """Documents whose fields have one type each."""
    kinds = {name: rng.choice(list(KINDS)) for name in rng.sample(NAMES, 4)}
    made = {
        f"{rng.choice(['d', 'é', '-'])}{n}": {
            name: KINDS[kind][1](rng) for name, kind in kinds.items() if rng.random() < 0.8
        }
        for n in range(8)
    }
    return {**made, "shows": {name: KINDS[kind][0] for name, kind in kinds.items()}}


def as_read(format, value):
    """Return a value as it is read back from a format, in a comparable form."""
    if isinstance(value, dict):
        return {name: as_read(format, item) for name, item in value.items()}
    if isinstance(value, list):
        return [as_read(format, item) for item in value]
    if isinstance(value, datetime):
        if format == "xlsx":
            return value.isoformat()
        return (
            value.replace(microsecond=value.microsecond // 1000 * 1000)
            if format == "bson"
            else value
        )
    if isinstance(value, bool):
        return f"{value}"
    if isinstance(value, (int, float)):
        if format == "xlsx" and not (
            math.isfinite(value) and (isinstance(value, float) or abs(value) <= 2**53)
        ):
            return str(value)
        if format == "sqlite" and value != value:
            return None
        return "NaN" if value != value else value
    return None if value == "" and format in ("xlsx", "csv", "tsv") else value


def run(capsys, *arguments):
    code = main([str(each) for each in arguments])
    return code, capsys.readouterr().err


def there(directory):
    with velocity.open(directory) as db:
        return {document.id: document.fields for document in db["c"].scan()}


def copied(documents, directory, capsys, format, *options):
    """Export and import the documents. Return None if a command fails with a one-line error."""
    with velocity.open(directory / "from") as db:
        db.create_collection("c").put_many(documents.items())
    file = directory / f"c.{format}"
    code, stderr = run(
        capsys, "export", "c", "-d", directory / "from", "-o", file, "--format", format, *options
    )
    if code == 0:
        into = ["-c", "c", *options] if options else []
        code, stderr = run(capsys, "import", file, "-d", directory / "to", *into)
    if code:
        assert code == 2 and stderr.startswith("velocity ") and stderr.count("\n") == 1, stderr
        return None
    return there(directory / "to")


@pytest.mark.parametrize("seed", range(4), indirect=True)
@pytest.mark.parametrize("format", ["json", "msgpack"])
def test_native_export_round_trips(format, seed, tmp_path, capsys):
    documents = trees(random.Random(seed))
    found = copied(documents, tmp_path, capsys, format)
    assert as_read(format, found) == as_read(format, documents)


@pytest.mark.parametrize("seed", range(4), indirect=True)
@pytest.mark.parametrize("format", NESTED)
def test_nested_formats_round_trip_with_an_id_field(format, seed, tmp_path, capsys):
    documents = trees(random.Random(seed))
    found = copied(documents, tmp_path, capsys, format, "--id-field", "key")
    assert as_read(format, found) == {
        id: {"key": id, **as_read(format, fields)} for id, fields in documents.items()
    }


@pytest.mark.parametrize("seed", range(6), indirect=True)
@pytest.mark.parametrize("format", TABLES)
def test_tabular_formats_round_trip(format, seed, tmp_path, capsys):
    documents = table(random.Random(seed))
    found = copied(documents, tmp_path, capsys, format, "--id-field", "key")
    names = documents["shows"]
    for id, fields in documents.items():
        wanted = {"key": id, **{name: as_read(format, fields.get(name)) for name in names}}
        assert as_read(format if format != "sqlite" else "", found[id]) == as_read("", wanted)
