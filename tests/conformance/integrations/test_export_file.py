"""export_file: the exporter of the command line, called from a program."""

import json
import sqlite3
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from datetime import date
from decimal import Decimal

import pytest

import velocity
from support.waiting import DEADLINE, run_async
from velocity import aio


@dataclass
class Order:
    net: Decimal
    day: date


@pytest.fixture
def items(db):
    items = db.create_collection("items")
    items.put_many({"a": {"n": 1}, "b": {"n": 2, "tags": ["x"]}})
    return items


def test_options_and_warnings_are_those_of_python(items, tmp_path):
    assert items.export_file(tmp_path / "a.jsonl", filter={"n": 1}, id_field="key") == 1
    assert json.loads((tmp_path / "a.jsonl").read_bytes()) == {"key": "a", "n": 1}
    with pytest.warns(velocity.UsageWarning, match="with types=.*'tags'"):
        assert items.export_file(tmp_path / "a", format="csv", filter={"n": 2}) == 1


def test_a_failed_export_keeps_the_file(items, tmp_path):
    path = tmp_path / "a.csv"
    path.write_bytes(b"old")
    for options in {"format": "doc"}, {"schemas": True}, {"id_field": "n"}, {"id_field": 1}:
        with pytest.raises(velocity.SchemaError, match=min(options)):
            items.export_file(path, **options)
    with pytest.raises(velocity.QueryError):
        items.export_file(path, filter={"n": {"$bad": 1}})
    assert path.read_bytes() == b"old" and not list(tmp_path.glob("a.csv.*"))


@pytest.mark.needs("native_types")
def test_a_typed_filter_is_translated(db, tmp_path):
    parquet = pytest.importorskip("pyarrow.parquet")
    orders = db.create_collection("orders", type=Order)
    order = Order(Decimal("19.99"), date(2026, 3, 1))
    orders.put_many({"a": order, "b": Order(Decimal(1), date.min)})
    assert orders.export_file(tmp_path / "a.parquet", filter={"net": 19.99}) == 1
    assert parquet.read_table(tmp_path / "a.parquet").to_pylist() == [{"_id": "a", **vars(order)}]


def test_asyncio(tmp_path):
    async def export():
        async with aio.open() as db:
            orders = await db.create_collection("orders", type=Order)
            await orders.add(Order(Decimal(1), date.min))
            return await orders.export_file(tmp_path / "a.jsonl")

    assert run_async(export()) == 1 and b"0001-01-01" in (tmp_path / "a.jsonl").read_bytes()


def test_threads_can_export_to_one_path(items, tmp_path):
    paths = [tmp_path / "a.jsonl"] * 12
    with ThreadPoolExecutor(4) as pool:
        assert set(pool.map(items.export_file, paths, timeout=DEADLINE)) == {2}
    assert paths[0].read_bytes().count(b"\n") == 2


def test_an_open_sqlite_database_keeps_its_tables_and_its_lock(tmp_path):
    path = tmp_path / "app.sqlite"
    probe = "import fcntl, sys; fcntl.lockf(open(sys.argv[1], 'ab'), fcntl.LOCK_EX | fcntl.LOCK_NB)"
    with closing(sqlite3.connect(path)) as app, velocity.open() as db:
        app.executescript("PRAGMA journal_mode=WAL; CREATE TABLE invoices AS SELECT 7 AS n")
        db.create_collection("users").put("a", {"name": "Ann"})
        db.export_file("users", path)
        assert app.execute("SELECT n, name FROM invoices, users").fetchall() == [(7, "Ann")]
        command = [sys.executable, "-c", probe, path]
        locking = subprocess.run(command, capture_output=True, timeout=DEADLINE)
        assert b"BlockingIOError" in locking.stderr


def test_a_path_in_the_home_directory(db, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    db.create_collection("c").export_file("~/c.jsonl")
    assert (tmp_path / "c.jsonl").exists()
