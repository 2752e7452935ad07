"""CSV and TSV: exports round-trip or warn, pyarrow changes no result, and no input crashes."""

import csv
import io
import math
import random
import sys
from contextlib import ExitStack
from datetime import datetime, timedelta, timezone

import pytest

import velocity
from support.importing import imported, run
from velocity.py.tools.formats import streams
from velocity.py.tools.formats.csv import arrow_parser as csv_arrow
from velocity.py.tools.formats.csv import tokenizer
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.readers import read
from velocity.py.tools.formats.streams import buffered

pytestmark = pytest.mark.slow

WORDS = [
    "a", "total", "Total", "ha", "(kg)", "é", "😀", " x ", " ", "a,b", "a;b", "a\tb", "a, b", '"', '"q"', "'", "'=1", "=1+1",
    "-", "@x", "l1\nl2", "l1\r\nl2", "\r", "\n", "# x", "```", "\ufeff", "x\0", "sep=;", "_id", "key", "{}", "[1]", "\x1c", "\u2028",
]  # fmt: skip
LOOKALIKES = [
    "", "0", "7", "-0", "007", "1.0", "2.0", "1.10", "1.1", "1.250", "1,250", "1,5", "1.234,5", "(3)", "1e5", "1E+5", ".5", "1.",
    "+1", " 5", "５", "nan", "-inf", "true", "FALSE", "03/04/2024", "13/04/2024", "1.2.2024", "4 Mar 2024", "2024-02-29",
    "2024-02-29T10:00:00Z", "2024-02-30T10:00:00Z", "192.168.100.200", "9223372036854775807", "9223372036854775808",
    "0.1234567890123456789", "1e999", "1.0e999", "200", "2024",
]  # fmt: skip
FLOATS = [2.0, -0.0, 59.913, 1e300, 5e-324, 1e16, 1e-7, math.inf, -math.inf, math.nan]
VALUES = {
    "word": lambda rng: rng.choice(WORDS),
    "lookalike": lambda rng: rng.choice(LOOKALIKES),
    "int": lambda rng: rng.choice([rng.randrange(-5, 2000), rng.randrange(-(2**63), 2**63)]),
    "float": lambda rng: rng.choice([rng.choice(FLOATS), rng.random(), round(rng.random() * 99, 3)]),
    "bool": lambda rng: rng.random() < 0.5,
    "time": lambda rng: datetime(
        rng.choice([1, 1969, 9999]), 12, rng.randint(1, 31), 4, 5, 6, rng.choice([0, 1, 123000]),
        timezone(timedelta(seconds=rng.choice([0, 19800, -3208]))),
    ),
    "nested": lambda rng: rng.choice([[], [1, "a\n"], {"a": {"$time": 1}}, b"\0"]),
}  # fmt: skip


def documents_of(rng):
    names = set(rng.sample(WORDS + LOOKALIKES, rng.randrange(5))) - {"_id", "key"}
    kinds = {name: rng.sample(list(VALUES), rng.choice([1, 1, 1, 2])) for name in sorted(names)}
    ids = rng.sample(rng.choice([WORDS, LOOKALIKES[1:], ["1", "2", "-3", "40"]]), rng.randint(1, 4))
    present = rng.choice([1, 1, 0.7])
    return {
        id: {
            name: VALUES[rng.choice(each)](rng) if rng.random() < 0.9 else None
            for name, each in kinds.items()
            if rng.random() < present
        }
        for id in ids
    }


def export(folder, documents, name, *options):
    """Return the exported file and the warnings."""
    with velocity.open(folder / "data") as db:
        db.create_collection("t").put_many(documents.items())
    code, warnings = run("export", "-d", folder / "data", "t", "-o", folder / name, *options)
    assert code == 0
    return (folder / name).read_bytes(), warnings


@pytest.mark.parametrize("seed", range(40), indirect=True)
def test_an_export_imports_unchanged_or_names_the_field(seed, tmp_path):
    rng = random.Random(seed)
    documents, id_field = documents_of(rng), rng.choice(["_id", "key"])
    name = rng.choice(["out.csv", "out.tsv"])
    content, warnings = export(tmp_path, documents, name, "--id-field", id_field)
    options = ["--id-field", id_field, *(["--dates", "dmy"] if "type date" in warnings else [])]
    outcome = imported(tmp_path, content, options, rng.choice([name, "unnamed"]))
    assert outcome.code == 0, outcome.messages
    assert outcome.documents.keys() == documents.keys()
    for id, fields in documents.items():
        found = outcome.documents[id]
        assert str(found.pop(id_field)) == id
        for field in fields.keys() | found.keys():
            if repr(fields.get(field, ...)) != repr(found.get(field, ...)):
                assert repr("" if field.startswith("column ") else field) in warnings


@pytest.mark.parametrize("name", ["out.csv", "out.tsv"])
def test_the_advice_of_a_warning_restores_the_values(name, tmp_path):
    documents = {"a": {"zip": "1234", "tags": [1, {"b": b"\0"}], "lat": 59.913, "text": "x\r\ny"}}
    content, warnings = export(tmp_path, documents, name)
    assert "NAME=string: field 'zip'\n" in warnings and "NAME=json: field 'tags'\n" in warnings
    assert warnings.count("\n") == 2
    outcome = imported(tmp_path, content, "--id-field _id --types zip=string,tags=json", name)
    assert (outcome.rows, outcome.messages) == ([{"_id": "a", **documents["a"]}], "")


CELLS = [
    *(lambda rng, kind=kind: str(VALUES[kind](rng)) for kind in ("int", "float", "bool", "time")),
    lambda rng: f"{rng.uniform(-99, 9999):.{rng.choice([1, 2, 2, 2, 14])}f}",
    lambda rng: f"{rng.uniform(0, 999):.2f}".replace(".", ","),
    lambda rng: str(rng.randrange(10 ** rng.randrange(1, 19))),
    lambda rng: rng.choice(["Ann", "Bo Å", "x, y", 'a "b"', "'=1"]),
]


def table_of(rng):
    """Return a file that is mostly regular, and the options for reading it."""
    makers = rng.choices(CELLS, k=rng.randint(1, 5))
    names, odd = ["key", "a", "b", "c", "d"][: len(makers)], rng.choice([0, 0.003, 0.03])
    separator, text = rng.choice(",;\t"), io.StringIO()
    quoting, end = rng.choice([csv.QUOTE_MINIMAL, csv.QUOTE_ALL]), rng.choice(["\n", "\r\n"])
    rows = csv.writer(text, delimiter=separator, quoting=quoting, lineterminator=end)
    rows.writerow(names)
    for _ in range(80):
        cells = [make(rng) if rng.random() < 0.97 else "" for make in makers]
        if rng.random() < odd * 3:
            cells[rng.randrange(len(cells))] = rng.choice(WORDS + LOOKALIKES).replace("\0", "")
        rows.writerow(
            rng.choice([[], names, cells[1:], cells * 2]) if rng.random() < odd else cells
        )
        if rng.random() < odd:
            text.write(rng.choice(['"', "\r", "\ufeff", "\0", '"x"y', " "]))
    options = ReadOptions(
        separator=separator,
        quote=rng.choice([None, None, '"', ""]),
        guess=rng.random() < 0.8,
        nulls=frozenset(rng.choice([[], [], ["nan", "-"]])),
        types=rng.choice([{}, {"*": "auto"}, {"key": "float"}]),
    )
    return text.getvalue().encode()[: rng.choice([None, -1])], options


def result_of(content, options):
    """Return everything that the reader produces, in a form that compares types and signs."""
    with ExitStack() as opened:
        try:
            source = read(buffered(iter([content])), "file.csv", options, opened)
            return [repr(each) for each in source.values], source.notes
        except InputError as error:
            return str(error)


def test_pyarrow_changes_no_result(monkeypatch):
    arrow = pytest.importorskip("pyarrow.csv")
    monkeypatch.setattr(csv_arrow, "SIZE_MIN", 0)
    monkeypatch.setattr(tokenizer, "PIECE", 300)
    monkeypatch.setattr(streams, "TEXT_CHUNK", 100)
    calls, read_csv = [], arrow.read_csv
    monkeypatch.setattr(arrow, "read_csv", lambda *given: calls.append(1) or read_csv(*given))
    for seed in range(40):
        content, options = table_of(random.Random(seed))
        with monkeypatch.context() as patched:
            patched.setitem(sys.modules, "pyarrow", None)
            expected = result_of(content, options)
        assert result_of(content, options) == expected, seed
    assert len(calls) > 300


OPTIONS = [
    "--no-guess", "--clean", "--nest", "--on-error skip", "--header a,b", "--header-row 2", "--quote none", "--quote \"'\"",
    "--separator ' '", "--separator ]", "--decimal ,", "--dates mdy", "--null a,0", "--id-field key", "--skip 1", "--format tsv",
    *(f"--types {type}" for type in ("int", "float", "bool", "date", "datetime", "json")),
    *(f"--encoding {name}" for name in ("utf-16", "utf-7", "cp1252", "shift_jis", "unicode_escape")),
]  # fmt: skip


def noise_of(rng):
    separator = rng.choice(",,;\t|")
    width = rng.randint(1, 4)
    rows = [
        separator.join(rng.choices(WORDS + LOOKALIKES, k=rng.choice([width, width, 1, 5])))
        for _ in range(rng.randrange(6))
    ]
    header = [separator.join(["key", "a", "a.b", "c"][:width])] * (rng.random() < 0.7)
    content = bytearray("\n".join(header + rows).encode(rng.choice(["utf-8"] * 9 + ["utf-16"])))
    for _ in range(rng.choice([0, 0, 2])):
        content.insert(rng.randint(0, len(content)), rng.randrange(256))
    return bytes(content)


@pytest.mark.parametrize("seed", range(4), indirect=True)
def test_no_input_crashes(seed, tmp_path):
    rng = random.Random(seed)
    for _ in range(15):
        content, options = noise_of(rng), " ".join(rng.sample(OPTIONS, rng.randrange(3)))
        outcome = imported(tmp_path, content, options, rng.choice(["f.csv", "f.tsv", "f"]))
        assert outcome.code in (0, 1, 2) and (outcome.code == 0 or outcome.messages)
        assert "\x1c" not in outcome.messages and "\0" not in outcome.messages
