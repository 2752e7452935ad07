"""import: JSON as other programs write it, reporting of skipped data, and resuming."""

import gzip
import json
import os
import subprocess
import sys
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

import velocity
from support.waiting import DEADLINE
from velocity.py.tools.cli import main
from velocity.py.tools.formats import json_values
from velocity.py.tools.formats.notes import Notes

ROOT = Path(velocity.__file__).parents[1]


@pytest.fixture
def load(tmp_path, capsys, monkeypatch):
    """Import a string or bytes. Return (exit code, stdout, stderr)."""
    monkeypatch.setenv("VELOCITY_DATA_DIR", str(tmp_path / "data"))
    file = tmp_path / "file"

    def load(data, *options):
        file.write_bytes(data if isinstance(data, bytes) else data.encode())
        code = main(["import", str(file), *options])
        captured = capsys.readouterr()
        return code, captured.out, captured.err

    return load


@pytest.fixture
def stored(tmp_path):
    """The documents of a collection by id."""

    def stored(collection):
        with velocity.open(tmp_path / "data") as db:
            return {document.id: document.fields for document in db[collection].scan()}

    return stored


@pytest.mark.parametrize("options", [(), ("--insert-only",), ("--dry-run",)])
def test_a_repeated_id_stores_nothing(options, load, stored):
    assert load('{"sku": "a", "n": 0}', "-c", "stock", "--id-field", "sku")[0] == 0
    lines = '{"sku": "a", "n": 1}\n{"sku": "b", "n": 2}\n{"sku": "a", "n": 3}\n'
    code, out, err = load(lines, "-c", "stock", "--id-field", "sku", *options)
    assert (code, out) == (2, "")
    assert "line 3: an earlier line has the same id 'a'. Use --auto-id, or --id-field" in err
    assert stored("stock") == {"a": {"sku": "a", "n": 0}}


def test_skipped_repeats_are_counted_separately_from_replaced_documents(load, stored):
    load("\n".join(json.dumps({"id": n}) for n in range(2000)), "-c", "c", "--id-field", "id")
    lines = [json.dumps({"id": n % 2500, "n": n}) for n in range(5000)]
    code, out, err = load("\n".join(lines), "-c", "c", "--id-field", "id", "--on-error", "skip")
    assert (code, out) == (1, "2500 documents imported\n")
    assert err.startswith("velocity import: line 2501: an earlier line has the same id '0'")
    assert "existing documents replaced: 2000\n" in err and "invalid documents skipped: 2500" in err
    assert sorted(each["n"] for each in stored("c").values()) == list(range(2500))


def test_an_id_of_export_records_may_occur_once_in_each_collection(load, stored):
    a, b = (json.dumps({"collection": name, "id": "1", "fields": {}}) + "\n" for name in "ab")
    assert "line 3: an earlier line has the same id '1'. Keep one" in load(a + b + a)[2]
    assert load(a + b) == (0, "2 documents imported\n", "")


def test_options_for_plain_documents_are_rejected_for_export_records(load, tmp_path):
    code, _, err = load('{"collection": "a", "id": "1", "fields": {"n": 1}}', "--rename", "n=m")
    assert code == 2 and "--rename has no effect on export records" in err
    assert not (tmp_path / "data").exists()


def test_collection_option_overrides_the_records(load, stored):
    line = '{"collection": "users", "id": "u1", "fields": {"name": "%s"}}\n'
    assert load(line % "live")[0] == 0
    assert load(line % "from the backup", "-c", "restored") == (0, "1 document imported\n", "")
    assert stored("users") == {"u1": {"name": "live"}}
    assert stored("restored") == {"u1": {"name": "from the backup"}}
    other = '{"collection": "jobs", "id": "u1", "fields": {}}'
    code, _, err = load(line % "x" + other, "-c", "restored")
    assert code == 2
    assert "line 2: collection 'restored' would mix documents of 'users' and 'jobs'" in err


@pytest.mark.parametrize(
    ("line", "name"),
    [
        ('{"id": "rec1", "createdTime": "2024-05-01", "fields": {"Name": "Anna"}}', "createdTime"),
        ('{"id": "10001", "fields": {"summary": "Printer on fire"}, "key": "EX-1"}', "key"),
        ('{"id": "a", "fields": {"n": 1, "n": 2}}', "duplicate field 'n'"),
    ],
)
def test_records_that_would_lose_data_are_rejected(line, name, load, stored):
    code, out, err = load(line, "-c", "records")
    assert (code, out) == (2, "")
    assert "line 1" in err and name in err


def test_id_field_imports_the_entire_record(load, stored):
    line = {"id": "rec1", "createdTime": "2024-05-01T10:00:00.000Z", "fields": {"Name": "Anna"}}
    assert load(json.dumps(line), "-c", "records", "--id-field", "id")[0] == 0
    assert stored("records") == {"rec1": line}


def test_integer_ids_and_mongodb_extended_json(load, stored):
    lines = [
        {"_id": 1, "at": {"$date": "2009-04-01T00:00:00.000-0700"}},
        {"_id": {"$oid": "53c2ae8528d75d572c06adaf"}, "n": {"$numberLong": "5"}},
        {"_id": 2, "at": {"$date": {"$numberLong": "1000"}}, "f": {"$numberDouble": "NaN"}},
        {"_id": 3, "raw": {"$binary": {"base64": "AAE=", "subType": "00"}}},
        {
            "_id": 4,
            "price": {"$numberDecimal": "1.10"},
            "ts": {"$timestamp": {"t": 5, "i": 1}},
            "u": {"$undefined": True},
        },
    ]
    text = "\n".join(map(json.dumps, lines))
    assert load(text, "-c", "books", "--id-field", "_id") == (0, "5 documents imported\n", "")
    books = stored("books")
    assert list(books) == ["1", "2", "3", "4", "53c2ae8528d75d572c06adaf"]
    assert books["1"]["at"] == datetime(2009, 4, 1, 7, tzinfo=UTC)
    assert books["53c2ae8528d75d572c06adaf"]["n"] == 5
    assert books["2"]["at"] == datetime(1970, 1, 1, 0, 0, 1, tzinfo=UTC)
    assert books["3"]["raw"] == b"\x00\x01"
    assert books["4"] == {
        "_id": 4,
        "price": Decimal("1.10"),
        "ts": datetime(1970, 1, 1, 0, 0, 5, tzinfo=UTC),
        "u": None,
    }
    code, _, err = load(text, "-c", "again", "--auto-id")
    assert code == 2 and "Use --id-field _id, or --rename _id=source_id" in err
    assert load(text, "-c", "again", "--auto-id", "--rename", "_id=source_id")[0] == 0
    assert len(stored("again")) == 5


@pytest.mark.parametrize(
    ("value", "message"),
    [
        ('{"$numberDecimal": "1.2.3"}', "invalid $numberDecimal value '1.2.3'"),
        (
            '{"$regularExpression": {"pattern": "a", "options": ""}}',
            "invalid $regularExpression value",
        ),
    ],
)
def test_unsupported_mongodb_values_are_rejected(value, message, load):
    code, _, err = load('{"_id": 1, "v": ' + value + "}", "-c", "c", "--id-field", "_id")
    assert code == 2 and f"line 1: {message}" in err


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ('{"n": 1}', "id field 'id' not found. The document's fields are: 'n'"),
        ('{"id": 1.5}', "1.5"),
        ('{"id": true}', "True"),
    ],
)
def test_missing_or_invalid_id_is_rejected(line, message, load):
    code, _, err = load(line, "-c", "c", "--id-field", "id")
    assert code == 2 and message in err


@pytest.mark.parametrize("ids", [["A-7", 12], [12, "A-7"]])
def test_mixed_string_and_integer_ids_are_rejected(ids, load):
    lines = "\n".join(json.dumps({"sku": id}) for id in ids)
    code, _, err = load(lines, "-c", "c", "--id-field", "sku")
    assert code == 2 and "line 2" in err and ".sku |= tostring" in err


def test_expiry_round_trips_exactly(load, tmp_path):
    lines = [
        {
            "collection": "s",
            "id": f"d{n}",
            "fields": {},
            "expires": f"2036-01-01T00:00:00.{n:06}+00:00",
        }
        for n in range(1, 2000)
    ]
    text = "".join(json.dumps(line) + "\n" for line in lines)
    assert load(text)[0] == 0
    assert main(["export", "-o", str(tmp_path / "copy")]) == 0
    assert sorted((tmp_path / "copy").read_text().splitlines()) == sorted(text.splitlines())


def test_output_of_scan_and_get_can_be_imported(load, capsys):
    main(["put", "u", "x", '{"n": 1}', "--ttl", "3600"])
    capsys.readouterr()
    main(["scan", "u", "--meta"])
    line = capsys.readouterr().out
    main(["get", "u", "x", "--meta"])
    over_lines = capsys.readouterr().out
    for number, text in enumerate((line, over_lines)):
        assert load(text, "-c", f"copy{number}") == (0, "1 document imported\n", "")
        main(["scan", f"copy{number}", "--meta"])
        assert json.loads(capsys.readouterr().out)["expires"] == json.loads(line)["expires"]


def test_expired_documents_are_counted(load):
    line = {"collection": "c", "id": "a", "fields": {}, "expires": "2001-01-01T00:00:00Z"}
    message = "velocity import: expired documents skipped: 1\n"
    assert load(json.dumps(line)) == (0, "0 documents imported\n", message)


DOCUMENTS = [{"id": "a", "text": "Åse, [日本]\r\n\\"}, {"id": "b", "deep": [{"n": [1.5, None]}]}]
SAVED = {
    "array": lambda: json.dumps(DOCUMENTS).encode(),
    "indented array": lambda: json.dumps(DOCUMENTS, indent=2).encode(),
    "indented objects": lambda: "\n".join(json.dumps(d, indent=2) for d in DOCUMENTS).encode(),
    "no line ends": lambda: "".join(json.dumps(d) for d in DOCUMENTS).encode(),
    "gzip": lambda: gzip.compress("\n".join(map(json.dumps, DOCUMENTS)).encode()),
} | {
    f"{encoding} {end!r}": lambda encoding=encoding, end=end: end.join(
        json.dumps(d, ensure_ascii=False) for d in [*DOCUMENTS]
    ).encode(encoding)
    for encoding in ("utf-8", "utf-8-sig")
    for end in ("\n", "\r\n", "\r", "\n\n")
}


@pytest.mark.parametrize("name", SAVED)
def test_json_layouts_and_encodings(name, load, stored):
    assert load(SAVED[name](), "-c", "c", "--id-field", "id") == (0, "2 documents imported\n", "")
    assert list(stored("c").values()) == DOCUMENTS


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_wide_encodings_require_the_option(encoding, load, stored):
    data = json.dumps(DOCUMENTS).encode(encoding)
    code, _, err = load(data, "-c", "c", "--id-field", "id")
    assert code == 2 and "line 1: " in err and "--encoding utf-16" in err
    assert load(data, "-c", "c", "--id-field", "id", "--encoding", encoding)[0] == 0
    assert list(stored("c").values()) == DOCUMENTS


def test_a_wide_encoding_without_a_byte_order_mark_names_the_byte_order(load):
    code, _, err = load(
        json.dumps(DOCUMENTS).encode("utf-16-le"), "-c", "c", "--encoding", "utf-16"
    )
    assert code == 2 and "--encoding utf-16-le" in err


UNREADABLE = {
    "words": (
        b"id name\n1 Jo\n",
        "line 1: invalid JSON: a document must start with '{', got 'id name'",
    ),
    "cut": (b'{"id": "a"}\n{"id": "b', "line 2: invalid JSON: the document is incomplete (0 "),
    "a line cut": (
        b'{"id": "a"\n{"id": "b"}\n',
        "line 1: invalid JSON: Expecting ',' delimiter in line 2",
    ),
    "latin": (b'{"id": "a"}\n{"id": "\xe9"}\n', "line 2: the file is not valid UTF-8"),
    "zip": (b"PK\x03\x04....", "the zip file is truncated"),
    "msgpack": (b"\x83\xa2id\xa1a", "line 1: invalid msgpack: the file ends inside an object"),
    "cut gzip": (
        gzip.compress(b"".join(b'{"id": %d}' % n for n in range(50)))[:-12],
        "compressed file is truncated or corrupt",
    ),
    "comma missing": (
        b'[{"id": "a"} {"id": "b"}]',
        "line 1, document 2: invalid JSON: missing comma",
    ),
    "comma too many": (b'[{"id": "a"},]', "expected a document before ']'"),
    "second of a line": (
        b'[{"id": "a"}, 5]',
        "line 1, document 2: a document must be an object, got int",
    ),
}


@pytest.mark.parametrize("name", UNREADABLE)
def test_unreadable_file_reports_the_cause(name, load):
    data, message = UNREADABLE[name]
    code, out, err = load(data, "-c", "c", "--id-field", "id")
    assert (code, out) == (2, "")
    assert message in err and len(err.splitlines()) == 1


values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text(),
    lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner),
    max_leaves=8,
)


@pytest.mark.slow
@given(st.lists(st.dictionaries(st.text(), values)), st.sampled_from([None, 1]), st.integers(1, 40))
def test_parsing_is_independent_of_chunk_boundaries(documents, indent, chunk):
    lines = "\n".join(json.dumps(document, indent=indent) for document in documents)
    for text in (lines, json.dumps(documents, indent=indent)):
        file = (text[at : at + chunk] for at in range(0, len(text), chunk))
        assert [value for _, value in json_values.values(file, None, Notes([]))] == documents


def run_and_signal(tmp_path, signal, *arguments):
    """Run a command in a process that gets a signal after 3,000 documents."""
    code = (
        "import os, signal, sys\n"
        "from velocity.py.tools.cli import main; from velocity.py.tools.cli.common import console\n"
        # These signals may be ignored when the tests run in the background.
        "signal.signal(signal.SIGHUP, signal.SIG_DFL)\n"
        "signal.signal(signal.SIGINT, signal.default_int_handler)\n"
        "def show(self, count):\n"
        f"    if count == 3000: os.kill(os.getpid(), {int(signal)})\n"
        "console.Progress.show = show\n"
        "sys.exit(main(sys.argv[1:]))\n"
    )
    command = [sys.executable, "-c", code, *map(str, arguments), "-d", str(tmp_path / "data")]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=DEADLINE)


@pytest.mark.slow
def test_a_killed_import_can_be_repeated(tmp_path, load, stored, capsys):
    file = tmp_path / "lines"
    file.write_text("".join(f'{{"n": {n}}}\n' for n in range(5000)))
    arguments = ["import", file, "-c", "logs", "--auto-id"]
    assert run_and_signal(tmp_path, 9, *arguments).returncode == -9
    assert len(stored("logs")) == 3000
    assert main(list(map(str, arguments))) == 0
    assert capsys.readouterr().out == "5000 documents imported\n"
    assert [fields["n"] for fields in stored("logs").values()] == list(range(5000))
    assert main(list(map(str, arguments))) == 0  # repeating a finished import adds new documents
    assert len(stored("logs")) == 10_000
    assert not list((tmp_path / "data").glob("import-*"))


def test_failed_import_can_be_repeated(tmp_path, load, stored):
    lines = [f'{{"n": {n}}}' for n in range(1500)]
    lines[1200] = "{"
    code, _, err = load("\n".join(lines), "-c", "logs", "--auto-id")
    assert code == 2 and "line 1201" in err
    assert "(0 documents imported). Found 1 error" in err
    lines[1200] = '{"n": 1200}'
    assert load("\n".join(lines), "-c", "logs", "--auto-id")[0] == 0
    assert sorted(fields["n"] for fields in stored("logs").values()) == list(range(1500))


def test_terminated_import_reports_how_to_resume(tmp_path):
    lines = "".join(f'{{"n": {n}}}\n' for n in range(5000))
    (tmp_path / "lines").write_text(lines)
    arguments = ["import", tmp_path / "lines", "-c", "logs", "--auto-id"]
    done = run_and_signal(tmp_path, 15, *arguments)
    assert done.returncode == 143
    assert "(3000 documents imported). Resume with --skip 3000" in done.stderr
    assert len(done.stderr.splitlines()) == 1


@pytest.mark.slow
@pytest.mark.parametrize("signal", [1, 2, 15])
def test_terminated_export_leaves_no_file(signal, tmp_path, load):
    assert load("".join(f'{{"n": {n}}}\n' for n in range(4000)), "-c", "logs", "--auto-id")[0] == 0
    (tmp_path / "out").mkdir()
    done = run_and_signal(tmp_path, signal, "export", "-o", tmp_path / "out" / "all")
    assert (done.returncode, done.stderr) == (128 + signal, "")
    assert os.listdir(tmp_path / "out") == []


def test_resuming_with_insert_only_counts_existing_documents(load):
    lines = [f'{{"id": "u{n}"}}\n' for n in range(2500)]
    options = ("-c", "users", "--id-field", "id", "--insert-only")
    assert load("".join(lines[:2100]), *options) == (0, "2100 documents imported\n", "")
    code, out, err = load("".join(lines), *options)
    assert (code, out) == (0, "400 documents imported\n")
    assert "documents skipped because their id exists: 2100\n" in err
