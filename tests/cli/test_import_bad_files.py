"""Corrupt and oversized files are rejected with one line, and within a limit on memory."""

import gzip
import io
import random
import re
import subprocess
import sys
import zipfile
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path

import pytest

import velocity
from support.waiting import DEADLINE
from velocity.py.tools.cli import main
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import from_plain
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.readers import read

pytestmark = pytest.mark.slow

for library in ("bson", "msgpack", "openpyxl", "ruamel.yaml"):
    pytest.importorskip(library)
pa = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")

ROOT = Path(__file__).parents[2]
SHEET = "xl/worksheets/sheet1.xml"
AT = datetime(2024, 2, 29, tzinfo=UTC)
DOCUMENT = {"n": 1, "f": 0.5, "s": "é", "b": b"x", "at": AT, "in": [{"ok": True, "no": None}]}


def exported(directory, format):
    with velocity.open(directory / "data") as db:
        db.create_collection("c").put_many((id, DOCUMENT) for id in "abc")
    file = directory / f"file.{format}"
    assert main(["export", "-d", str(directory / "data"), "-o", str(file), "--id-field", "k"]) == 0
    return file


def with_part(data, choose, change):
    """Return a zip archive in which one part is changed."""
    file = io.BytesIO()
    with zipfile.ZipFile(io.BytesIO(data)) as old:
        chosen = choose(old.namelist())
        with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as new:
            for name in old.namelist():
                new.writestr(name, change(old.read(name)) if name == chosen else old.read(name))
    return file.getvalue()


def damaged(data, rng):
    data = bytearray(data)
    used = [at for at, byte in enumerate(data) if byte]
    for at in rng.sample(used, rng.randint(1, 3)):
        new = rng.choice([rng.randbytes(1), b"\xff", b"\0", b"9", bytes([rng.choice(data)])])
        data[at : at + (rng.random() < 0.9)] = new
    return bytes(data)


@pytest.mark.parametrize(
    "format", ["json", "msgpack", "bson", "yaml", "sqlite", "xlsx", "parquet", "arrow"]
)
def test_random_damage_raises_only_input_errors(format, tmp_path):
    path = exported(tmp_path, format)
    data, rejected = path.read_bytes(), 0
    for seed in range(60):
        rng = random.Random(seed)
        if format == "xlsx" and seed % 4:
            path.write_bytes(with_part(data, rng.choice, lambda part, r=rng: damaged(part, r)))
        else:
            path.write_bytes(damaged(data, rng))
        with ExitStack() as opened:
            try:
                source = read(
                    opened.enter_context(open(path, "rb")), str(path), ReadOptions(), opened
                )
                values = [from_plain(value, source.wrappers) for _, value in source.values]
                rejected += any(isinstance(value, InputError) for value in values)
            except InputError:
                rejected += 1
    assert rejected


def repeated(start, piece, count):
    """Return gzip data of `start` and `count` MiB of `piece`."""
    return gzip.compress(start) + gzip.compress(piece * ((1 << 20) // len(piece))) * count


def workbook(directory, rows):
    data = exported(directory, "xlsx").read_bytes()
    return with_part(data, lambda _: SHEET, lambda part: part.replace(b"<sheetData>", rows))


def parquet_of(array):
    file = io.BytesIO()
    parquet.write_table(pa.table({"v": array}), file, compression="zstd", store_schema=False)
    return file.getvalue()


def aliases(template):
    return "a0: &a0 {k: x}\n" + "".join(template.format(n + 1, n) for n in range(60))


BOMBS = {
    "lists.json": (lambda _: repeated(b'{"v": [', b"[],", 100), "too large"),
    "string.json": (lambda _: repeated(b'{"v": "', b"x", 1000), "too large"),
    "spaces.json": (lambda _: repeated(b'{"v": ', b" ", 1000), "million characters"),
    "features.json": (lambda _: repeated(b'{"v": [', b'{"at": [1.5, 2.5]},', 100), "use --table"),
    "objects.msgpack": (lambda _: repeated(b"\x81\xa1v\xdd\0\x80\0\0", b"\x80", 8), "use --table"),
    "lines.yaml": (lambda _: repeated(b"v:\n", b"- 1\n", 40), "1,000,000 values and lines"),
    "deep.json": (lambda _: b'{"v":' * 100_000, "nested too deeply"),
    "string.msgpack": (lambda _: repeated(b"\x81\xa1v\xdb\xff\xff\xff\xff", b"x", 1000), "large"),
    "declared.msgpack": (lambda _: b"\x81\xa1v" + b"\xdd\5\0\0\0" * 100, "ends inside"),
    "deep.msgpack": (lambda _: b"\x81\xa1v" * 100_000, "nested too deeply"),
    "declared.bson": (lambda _: b"\xff\xff\xff\x7f\2v\0", "64 MiB"),
    "merges.yaml": (lambda _: aliases("a{0}: &a{0} {{<<: [*a{1}, *a{1}]}}\n").encode(), "aliases"),
    "deep.yaml": (lambda _: b"[" * 100_000, "nested too deeply"),
    "long.yaml": (lambda _: repeated(b"v: ", b"x", 1000), "million characters"),
    "spaces.xlsx": (lambda d: workbook(d, b"<sheetData>" + b" " * (1 << 25)), "100 times"),
    "deep.xlsx": (lambda d: workbook(d, b"<sheetData>" + b"<a>" * 100_000), "nested too deeply"),
    "rows.xlsx": (lambda d: workbook(d, b'<sheetData><row r="2000000000"/>'), "1,048,576 rows"),
    "string.parquet": (lambda _: parquet_of(["x" * (65 << 20)]), "too large"),
    "repeated.parquet": (
        lambda _: parquet_of(pa.DictionaryArray.from_arrays([0] * 10_000, ["x" * (17 << 20)])),
        "too large",
    ),
}
CAPPED = """
import resource, sys
from velocity.py.tools.cli import main
if sys.argv[2].endswith("parquet"):
    import pyarrow.compute, pyarrow.parquet
with open("/proc/self/statm") as file:
    limit = int(file.read().split()[0]) * resource.getpagesize() + (600 << 20)
resource.setrlimit(resource.RLIMIT_AS, (limit, limit))
sys.exit(main(sys.argv[1:]))
"""


@pytest.mark.skipif(sys.platform != "linux", reason="requires RLIMIT_AS and /proc")
@pytest.mark.parametrize("name", BOMBS)
def test_limit_is_reported_before_memory_runs_out(name, tmp_path):
    make, cause = BOMBS[name]
    (tmp_path / name).write_bytes(make(tmp_path))
    options = ["import", tmp_path / name, "-d", tmp_path / "new", "-c", "c", "--auto-id"]
    command = [sys.executable, "-c", CAPPED, *options]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == 2 and len(done.stderr.splitlines()) == 1, done.stderr
    assert cause in done.stderr


@pytest.mark.parametrize(
    "format, module",
    {
        "msgpack": "msgpack", "bson": "bson", "yaml": "ruamel.yaml", "xlsx": "openpyxl",
        "parquet": "pyarrow",
    }.items(),
)  # fmt: skip
def test_missing_library_names_an_extra_that_contains_it(
    format, module, tmp_path, monkeypatch, capsys
):
    file = exported(tmp_path, format)
    monkeypatch.setitem(sys.modules, module, None)
    project = (ROOT / "pyproject.toml").read_text(encoding="utf-8")
    for command in ["export", "-o", file], ["import", file, "-c", "c", "--auto-id"]:
        assert main([*map(str, command), "-d", str(tmp_path / "data")]) == 2
        error = capsys.readouterr().err
        package, extra = re.search(r"requires (\S+), .*? velocitydb\[(\w+)\]", error).groups()
        assert f'"{package}>' in re.search(rf"(?ms)^{extra} = \[(.*?)\]$", project)[1]
