"""import reads zip archives and .xls workbooks, or explains why it cannot."""

import datetime as dt
import gzip
import io
import itertools
import random
import struct
import subprocess
import sys
import zipfile
from contextlib import ExitStack

import pytest

import velocity
from support.waiting import DEADLINE
from velocity.py.tools.cli import main
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.readers import read

CSV, ROWS = b"name,n\nAnn,1\nBob,2\n", [{"name": "Ann", "n": 1}, {"name": "Bob", "n": 2}]
CELLS = [["name", "n"], ["Ann", 1], ["Bob", 2]]


@pytest.fixture
def load(tmp_path, capsys):
    """Import data into a new database. Return its documents and stderr."""
    numbers = itertools.count()

    def load(name, data, *options, code=0):
        file, directory = tmp_path / name, tmp_path / f"data{next(numbers)}"
        file.write_bytes(data)
        got = main(["import", str(file), "-d", str(directory), "-c", "c", "--auto-id", *options])
        error = capsys.readouterr().err
        assert got == code, error
        with velocity.open(directory) as db:
            return [each.fields for each in db["c"].scan()] if "c" in db else [], error

    return load


def zipped(files, method=zipfile.ZIP_DEFLATED):
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w") as archive:
        for name, data in files.items():
            archive.writestr(zipfile.ZipInfo(name), data, method)
    return file.getvalue()


def patched(data, marker, offset, layout, *values):
    changed = bytearray(data)
    struct.pack_into(layout, changed, data.index(marker) + offset, *values)
    return bytes(changed)


def saved(book):
    file = io.BytesIO()
    book.save(file)
    return file.getvalue()


def xls(**sheets):
    """Return a workbook. A cell may be a pair of a value and its number format."""
    pytest.importorskip("xlrd")
    xlwt = pytest.importorskip("xlwt")
    book = xlwt.Workbook()
    for name, rows in sheets.items():
        sheet = book.add_sheet(name)
        for row, cells in enumerate(rows):
            for column, cell in enumerate(cells):
                value, format = cell if isinstance(cell, tuple) else (cell, "General")
                sheet.write(row, column, value, xlwt.easyxf(num_format_str=format))
    return book


def test_the_clutter_of_file_managers_is_ignored(load):
    clutter = "xl/", "__MACOSX/xl/._a.csv", "xl/.DS_Store", "._a.csv", "xl\\Thumbs.db"
    assert load("a.zip", zipped({**dict.fromkeys(clutter, b""), "xl/a.csv": CSV})) == (ROWS, "")


def test_the_name_of_the_selected_member_decides_its_format(load):
    data = zipped({"a.csv": CSV, "b.yaml": b"name: Eve\n"})
    assert "2 files ('a.csv', 'b.yaml'). Select one with --member" in load("a", data, code=2)[1]
    assert load("a", data, "--member", "b.yaml")[0] == [{"name": "Eve"}]
    assert "Did you mean 'b.yaml'" in load("a", data, "--member", "b.yml", code=2)[1]
    assert "requires a zip archive" in load("a.csv", CSV, "--member", "b", code=2)[1]


@pytest.mark.parametrize("format", ["xlsx", "sqlite", "parquet"])
def test_formats_that_need_random_access_can_be_zipped(format, load, tmp_path):
    pytest.importorskip("openpyxl"), pytest.importorskip("pyarrow")
    load("a.csv", CSV)
    file = tmp_path / f"out.{format}"
    assert main(["export", "-d", str(tmp_path / "data0"), "-o", str(file)]) == 0
    archive = zipped({f"in.{format}": file.read_bytes()}, zipfile.ZIP_STORED)
    rows, _ = load("a.zip", archive, "--rename", "_id=old")
    assert [row["name"] for row in rows] == ["Ann", "Bob"]


@pytest.mark.slow
def test_an_archive_on_standard_input(tmp_path):
    command = [sys.executable, "-m", "velocity", "import", "-", "-d", tmp_path, "-cc", "--auto-id"]
    subprocess.run(command, input=zipped({"a.csv": CSV}), check=True, timeout=DEADLINE)
    with velocity.open(tmp_path) as db:
        assert [each.fields for each in db["c"].scan()] == ROWS


ONE, DIRECTORY = zipped({"a.csv": CSV}), b"PK\1\2"
REJECTED = {
    "contains no file": zipped({}),
    "is encrypted": patched(ONE, DIRECTORY, 8, "<H", 1),
    "other than Deflate": zipped({"a.csv": CSV}, zipfile.ZIP_BZIP2),
    "may expand to at most": patched(ONE, DIRECTORY, 20, "<II", 1 << 30, 1 << 31),
    "Bad CRC": patched(ONE, DIRECTORY, 24, "<I", 13),  # it understates its size
    "truncated or corrupt": ONE[:-30],
    "nested zip archives": zipped({"a.zip": ONE}),
    "is compressed too": zipped({"a.csv.gz": gzip.compress(CSV)}),
    "OpenDocument": zipped({"mimetype": b"", "content.xml": b""}),
}


@pytest.mark.parametrize("message", REJECTED)
def test_an_unreadable_archive_imports_nothing(message, load):
    rows, error = load("a.zip", REJECTED[message], code=2)
    assert rows == [] and message in error


def test_xls_cells_keep_their_types_and_leading_zeros(load):
    day, at = (dt.date(2026, 3, 1), "M/D/YY"), (dt.datetime(2026, 3, 1, 9, 30), "M/D/YY h:mm")
    book = xls(a=[list("abcdefgh"), ["Åse €", 0, 1.5, False, (501, "00000"), day, at]])
    book.get_sheet(0).row(1).set_cell_error(7, 0x2A)
    (row,), error = load("a.xls", saved(book))
    expected = ["Åse €", 0, 1.5, False, "00501", day[0], at[0], "#N/A"]
    assert repr(list(row.values())) == repr(expected) and "as in H2" in error


def test_xls_sheets_merged_cells_and_dates_from_1904(load):
    book = xls(a=CELLS, empty=[], b=[["day", "area"], [(1, "M/D/YY")], [(2, "M/D/YY")]])
    book.dates_1904 = True
    book.get_sheet(2).write_merge(1, 2, 1, 1, "North")
    assert "('a', 'b')" in load("a.xls", saved(book), code=2)[1]
    rows, error = load("a.zip", zipped({"a.xls": saved(book)}), "--table", "b")
    assert (
        rows == [{"day": dt.date(1904, 1, n), "area": "North"} for n in (2, 3)] and "B2:B3" in error
    )


def test_other_files_that_programs_name_xls(load):
    assert load("a.xls", CSV.replace(b",", b"\t"))[0] == ROWS
    assert load("a.xls", xls(a=CELLS).get_biff_data())[0] == ROWS


def test_an_unreadable_xls_file_is_explained(load):
    data, name = saved(xls(a=CELLS)), "Workbook".encode("utf-16-le")
    for message, changed in {
        "is encrypted": patched(data, b"\xe1\0\2\0", 0, "<H", 0x2F),
        "not an Excel workbook": patched(data, name, 0, "c", b"X"),
        "more strings than": patched(data, b"\4\0\0name", -4, "<I", 1 << 30),
        "truncated or corrupt": data[:2000],
    }.items():
        assert message in load("a.xls", changed, code=2)[1]


def test_a_small_xls_file_cannot_take_unlimited_memory(load):
    link = struct.pack("<6H", 0x1B8, 8, 0, 0xFFFF, 0, 0xFFFF)
    assert "with hyperlinks" in load("a.xls", xls(a=CELLS).get_biff_data() + link, code=2)[1]

    def entry(name, kind, child, sector):
        text = f"{name}\0".encode("utf-16-le")
        return struct.pack("<64sHBx3i36x2i4x", text, len(text), kind, -1, -1, child, sector, 64)

    header = saved(xls(a=CELLS))[:44] + struct.pack("<9i", 1, 1, 0, 4096, 2, 1, -2, 0, 0)
    table = struct.pack("<4i", -3, -2, -2, -2)
    directory = entry("Root Entry", 5, 1, 3) + entry("Workbook", 2, -1, 0) + bytes(256)
    sectors = header, table, directory, bytes(4), b""  # short sector 0 is its own successor
    data = b"".join(each.ljust(512, b"\xff") for each in sectors)
    assert "form a cycle" in load("a.xls", data, code=2)[1]


@pytest.mark.parametrize("name", ["a.zip", "a.xls"])
@pytest.mark.parametrize("rounds", [100, pytest.param(5000, marks=pytest.mark.slow)])
def test_random_damage_raises_only_input_errors(name, rounds, tmp_path, capsys):
    data, path = ONE if name == "a.zip" else saved(xls(a=CELLS)), tmp_path / name
    used, rejected = [at for at in range(len(data)) if any(data[at - 4 : at + 1])], 0
    for rng in map(random.Random, range(rounds)):
        changed = bytearray(data)
        for at in rng.sample(used, 3):
            changed[at] = rng.choice([0, 255, rng.randrange(256)])
        path.write_bytes(changed)
        with ExitStack() as opened, path.open("rb") as file:
            try:
                values = read(file, name, ReadOptions(), opened).values
                rejected += any(isinstance(value, InputError) for _, value in values)
            except InputError:
                rejected += 1
    assert 0 < rejected < rounds and not capsys.readouterr().out
