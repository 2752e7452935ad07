"""The SQLite backend under threads, processes and forks. tests/conformance covers its calls."""

import ast
import math
import os
import re
import sqlite3
import subprocess
import sys
import threading
from contextlib import closing
from pathlib import Path

import pytest

import velocity
from examples.sqlite_backend import velocity_sqlite
from support.processes.children import run_in_fork
from support.threads import run_threads, running
from support.waiting import DEADLINE, attempts

ROOT = Path(__file__).parents[2]
SOURCE = Path(velocity_sqlite.__file__)
WORKERS, ROUNDS, JOBS = 4, 40, 120

velocity.backend.register_backend("sqlite", velocity_sqlite.SQLiteBackend)


@pytest.fixture
def url(tmp_path):
    return f"sqlite://{tmp_path}/app.db"


@pytest.fixture
def db(url):
    with velocity.connect(url, timeout=DEADLINE) as db:
        yield db


def work(db, worker):
    """Use every kind of write on documents that other workers also change."""
    counters = db.create_collection("counters", if_not_exists=True)
    counters.create_index("n")
    for round in range(ROUNDS):
        counters.update_where({"round": round}, {"$inc": {"n": 1}}, upsert=True)
        counters.put("blind", {})
        counters.update("operator", {"$inc": {"n": 1}})
        for _ in attempts():
            n = counters["swap"]["n"]
            if counters.compare_and_swap("swap", {"n": n}, {"n": n + 1}):
                break
        for _ in attempts():
            try:
                with db.transaction() as tx:
                    tx.add("ranks", {"rank": tx.count("ranks")})
                break
            except velocity.ConflictError:
                continue
    while job := db["jobs"].find_one_and_update({"state": "new"}, {"state": "taken"}, sort="n"):
        db["claims"].insert(job.id, {"worker": worker})  # raises for a second claim


def in_threads(db, url, worker):
    work(db, worker)


def in_forks(db, url, worker):
    assert run_in_fork(lambda: work(db, worker)) == ""


def in_processes(db, url, worker):
    code = f"""if True:
        import runpy, sys, velocity
        sys.path.insert(0, "tests")
        work = runpy.run_path({__file__!r})["work"]
        with velocity.connect({url!r}, timeout={DEADLINE}) as db:
            work(db, {worker})"""
    subprocess.run([sys.executable, "-c", code], cwd=ROOT, check=True, timeout=DEADLINE)


@pytest.mark.slow
@pytest.mark.parametrize("run", [in_threads, in_forks, in_processes])
@pytest.mark.races("examples/sqlite_backend")
def test_no_update_is_lost_and_no_job_is_claimed_twice(db, url, run):
    counters, ranks, jobs, claims = map(
        db.create_collection, ["counters", "ranks", "jobs", "claims"]
    )
    counters.put_many([("operator", {"n": 0}), ("swap", {"n": 0})])
    jobs.put_many((f"j{n}", {"n": n, "state": "new"}) for n in range(JOBS))
    run_threads(lambda worker: run(db, url, worker), WORKERS)
    total = WORKERS * ROUNDS
    assert counters["operator"]["n"] == counters["swap"]["n"] == counters["blind"].version == total
    assert [each["n"] for each in counters.find({"round": {"$gte": 0}})] == [WORKERS] * ROUNDS
    assert sorted(each["rank"] for each in ranks.scan()) == list(range(total))
    assert list(claims) == list(jobs)
    assert [index.name for index in counters.indexes] == ["n_1"]


@pytest.mark.slow
def test_a_fork_during_writes_can_use_the_inherited_handles(db, tmp_path):
    items, stop = db.create_collection("items"), threading.Event()
    items.put("child", {"n": 0})

    def write():
        while not stop.wait(0.001):  # SQLite's lock is not fair
            items.put_many((f"p{n}", {}) for n in range(20))

    with running(write):
        try:
            for _ in range(20):
                assert run_in_fork(lambda: items.update("child", {"$inc": {"n": 1}})) == ""
        finally:
            stop.set()
    assert items["child"]["n"] == 20
    with closing(sqlite3.connect(tmp_path / "app.db")) as sql:
        assert sql.execute("PRAGMA integrity_check").fetchall() == [("ok",)]


def test_several_connections_create_one_file(url):
    def create(number):
        with velocity.connect(url, timeout=DEADLINE) as db:
            db.create_collection("items", if_not_exists=True).insert(str(number), {})
            return len(db["items"])

    assert max(run_threads(create, 6)) == 6


def test_a_locked_file_is_unavailable(db, url, tmp_path):
    db.create_collection("items")
    with (
        velocity.connect(url, timeout=0.05) as impatient,
        closing(sqlite3.connect(tmp_path / "app.db")) as sql,
    ):
        sql.execute("BEGIN IMMEDIATE")
        with pytest.raises(velocity.UnavailableError, match="locked") as caught:
            impatient.put("items", "a", {})
        assert caught.value.outcome == "not-applied"
        sql.rollback()
        assert impatient.put("items", "a", {}) == 1


@pytest.mark.parametrize("timeout", [math.inf, 30 * 86400])
def test_a_long_timeout_does_not_turn_waiting_off(url, timeout):
    with velocity.connect(url, timeout=timeout) as db:
        [(milliseconds,)] = db.create_collection("items").backend.query("PRAGMA busy_timeout")
    assert milliseconds > 86400 * 1000


def test_a_file_may_have_tables_of_the_application(url, tmp_path):
    with closing(sqlite3.connect(tmp_path / "app.db")) as sql:
        sql.executescript("CREATE TABLE collections (title); CREATE TABLE records (title)")
        with velocity.connect(url) as db:
            db.create_collection("items").put("a", {})
            sql.executescript("INSERT INTO records VALUES ('theirs')")
            assert list(db["items"]) == ["a"]
        assert sql.execute("SELECT * FROM records").fetchall() == [("theirs",)]


def test_an_unusable_file_raises_at_connect(tmp_path):
    (tmp_path / "text").write_text("not a database " * 100)
    for path in (tmp_path / "text", tmp_path / "absent" / "app.db"):
        with pytest.raises(velocity.StorageError, match=re.escape(str(path))):
            velocity.connect(f"sqlite://{path}")


@pytest.mark.parametrize("rest", ["", "ada:hunter2@host/db", "/db?password=hunter2"])
def test_a_url_has_only_a_path(rest):
    with pytest.raises(velocity.ConfigError, match="only a path") as caught:
        velocity.connect(f"sqlite://{rest}")
    assert "hunter2" not in str(caught.value)


@pytest.mark.parametrize(
    ("rest", "file"),
    [
        ("app.db", b"app.db"),
        ("~/app.db", b"home/app.db"),
        ("a%20b%3F.db", b"a b?.db"),
        ("caf%E9.db", b"caf\xe9.db"),
    ],
)
def test_url_resolves_to_a_file(tmp_path, monkeypatch, rest, file):
    if not file.isascii() and sys.platform == "darwin":
        pytest.skip("macOS requires file names in UTF-8")
    (tmp_path / "home").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)
    velocity.connect(f"sqlite://{rest}").close()
    assert os.path.isfile(file)


@pytest.mark.parametrize(
    ("rest", "reason"),
    [(":memory:", "velocity.open"), ("/:memory:", "velocity.open"), ("a%00", "only a path")],
)
def test_a_url_that_specifies_no_file_creates_none(tmp_path, monkeypatch, rest, reason):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(velocity.ConfigError, match=reason):
        velocity.connect(f"sqlite://{rest}")
    assert os.listdir() == []


def test_it_uses_only_public_names():
    nodes = list(ast.walk(ast.parse(SOURCE.read_text(encoding="utf-8"))))
    modules = {node.module for node in nodes if isinstance(node, ast.ImportFrom)}
    assert {name for name in modules if "velocity" in name} == {"velocity", "velocity.backend"}
    attributes = {node.attr for node in nodes if isinstance(node, ast.Attribute)}
    assert [name for name in attributes if re.match("_[^_]", name)] == []


def test_compact_erases_a_deleted_document(db, tmp_path):
    users = db.create_collection("users")
    users.put("secret id", {"note": "secret value"})
    users.delete("secret id")
    db.compact()
    assert not any(b"secret" in path.read_bytes() for path in tmp_path.iterdir())
