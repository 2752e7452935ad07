"""`import --table` suggests the nearest name, or lists the names that the file has."""

import sqlite3
from contextlib import closing

import pytest

from velocity.py.tools.cli import main


def write_json(path):
    path.write_text('{"users": [{"n": 1}], "orders": [{"n": 2}]}')


def write_sqlite(path):
    with closing(sqlite3.connect(path)) as connection:
        connection.executescript("CREATE TABLE users (n); CREATE TABLE orders (n)")


def write_xlsx(path):
    book = pytest.importorskip("openpyxl").Workbook()
    book.active.title = "users"
    book.create_sheet("orders")
    book.save(path)


FORMATS = {
    "json": (write_json, "list"),
    "sqlite": (write_sqlite, "table"),
    "xlsx": (write_xlsx, "sheet"),
}


@pytest.mark.parametrize("extension", FORMATS)
def test_unknown_table(extension, tmp_path, capfd):
    write, kind = FORMATS[extension]
    path = tmp_path / f"shop.{extension}"
    write(path)
    command = ["import", str(path), "-d", str(tmp_path / "data"), "-c", "c", "--auto-id", "--table"]
    assert main([*command, "user"]) == 2
    assert f"{kind} 'user' not found. Did you mean 'users'?" in capfd.readouterr().err
    assert main([*command, "zz"]) == 2
    assert f"{kind} 'zz' not found. Available {kind}s: 'users', 'orders'" in capfd.readouterr().err
