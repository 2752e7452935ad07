"""An export to an existing file loses no table or sheet that it does not write."""

import gzip
import shutil
import signal
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

import velocity
from support.importing import run
from support.manual import ROOT
from support.processes.programs import Program
from support.waiting import DEADLINE
from velocity.py.tools.formats import sqlite_tables

pytestmark = pytest.mark.unsampled

APP = Path("app.sqlite")
TABLES = """
CREATE TABLE users (_id PRIMARY KEY, name, age);
CREATE TABLE invoices (user REFERENCES Users ON DELETE CASCADE);
INSERT INTO users VALUES ('a', 'Old', 1), ('z', 'Gone', 2);
INSERT INTO invoices VALUES ('a');
"""
USERS = [("a", "Ann"), ("b", "Ann")]


@pytest.fixture(autouse=True)
def _database(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    with velocity.open("db") as db:
        db.create_collection("users").put_many((id, {"name": name}) for id, name in USERS)
        db.create_collection("notes").put_many((str(n), {"t": "x" * 1000}) for n in range(100))


def export(*arguments, to=APP):
    return run("export", "-d", "db", *arguments, "-o", to)


def connect(script=""):
    connection = sqlite3.connect(APP, isolation_level=None)
    connection.executescript(script)
    return connection


def rows(source):
    with closing(connect()) as app:
        return app.execute(f"SELECT * FROM {source}").fetchall()


def assert_rejected(message, *arguments, to=APP):
    before = Path(to).read_bytes()
    code, errors = export(*arguments, to=to)
    assert code == 2 and message in errors, errors
    assert Path(to).read_bytes() == before


@pytest.mark.parametrize("setting", ["journal_mode=delete", "journal_mode=wal", "encoding=utf16"])
def test_an_open_connection_sees_the_new_table_and_its_others(setting):
    with closing(connect(f"PRAGMA {setting}; {TABLES}")) as app:
        assert export("users") == export("users") == (0, "")
        assert app.execute("SELECT * FROM users").fetchall() == USERS
        app.execute("INSERT INTO invoices VALUES ('b')")
    assert rows("invoices") == [("a",), ("b",)]


def test_indexes_triggers_and_views_are_kept_and_no_trigger_fires():
    script = """
    CREATE INDEX by_name ON users (name);
    CREATE INDEX by_length ON users (length(name));
    CREATE VIEW names AS SELECT name FROM users;
    CREATE VIEW custom AS SELECT of_the_application(name) FROM users;
    CREATE TRIGGER added AFTER INSERT ON USERS BEGIN INSERT INTO invoices VALUES (new._id); END;
    CREATE TRIGGER removed AFTER DELETE ON users BEGIN DELETE FROM invoices; END;
    CREATE TRIGGER changed AFTER UPDATE ON users BEGIN SELECT of_the_application(1); END;
    """
    connect(TABLES + script).close()
    definitions = "(SELECT sql FROM sqlite_master WHERE name != 'users' ORDER BY name)"
    before = rows(definitions)
    assert export("users") == (0, "")
    assert rows(definitions) == before and rows("invoices") == [("a",)]


@pytest.mark.parametrize(
    "module",
    ["fts5(name, content=users)", "FTS5 (name, content = 'Users')", 'fts4(content="users", name)'],
)
def test_a_full_text_index_finds_the_new_rows(module):
    script = f"""
    CREATE VIRTUAL TABLE words USING {module};
    INSERT INTO words (words) VALUES ('rebuild');
    CREATE VIRTUAL TABLE unrelated USING fts5(name, content=users_of_old);
    """
    connect(TABLES + script).close()
    assert export("users") == (0, "")
    assert rows("words WHERE words MATCH 'Old'") == []
    assert rows("words WHERE words MATCH 'Ann'") == [("Ann",), ("Ann",)]


@pytest.mark.parametrize(
    ("script", "warning"),
    [
        ("CREATE INDEX x ON users (age)", "index 'x' was dropped"),
        ('CREATE INDEX x ON users ("age")', "index 'x' was dropped"),
        ("CREATE UNIQUE INDEX x ON users (name)", "CREATE UNIQUE INDEX x ON users (name)"),
        ("CREATE TRIGGER x UPDATE ON users BEGIN SELECT new.age; END", "trigger 'x' was dropped"),
        ("CREATE TRIGGER x DELETE ON users BEGIN INSERT INTO users (age) VALUES (1); END", "'x'"),
        ("CREATE TRIGGER x INSERT ON Invoices BEGIN SELECT age FROM users; END", "of table 'inv"),
        ("CREATE VIRTUAL TABLE x USING fts5(age, content=users)", "index 'x' is outdated"),
        ("CREATE VIEW x AS SELECT age FROM users", "view 'x' does not fit"),
        ("CREATE TABLE x (n REFERENCES users (age))", "table 'x' does not fit"),
        ("INSERT INTO invoices VALUES ('z')", "'invoices' refers to rows that are not in 'users'"),
    ],
)
def test_an_object_that_does_not_fit_the_new_table_causes_a_warning(script, warning):
    connect(TABLES + script).close()
    code, errors = export("users")
    assert code == 0 and warning in errors and rows("users") == USERS
    connect("UPDATE users SET name = 'writable'").close()


@pytest.mark.parametrize(
    "other",
    [
        "TABLE Notes (n)",
        "VIEW notes AS SELECT 1",
        "INDEX notes ON invoices (user)",
        "VIRTUAL TABLE notes USING fts5(n)",
    ],
)
def test_a_name_conflict_rolls_back_all_tables(other):
    connect(f"{TABLES} CREATE {other}").close()
    assert_rejected("'notes' conflicts with", "users", "notes")


@pytest.mark.skipif(sqlite3.sqlite_version_info < (3, 37), reason="needs PRAGMA table_list")
def test_the_storage_of_a_virtual_table_is_not_replaced():
    connect("CREATE VIRTUAL TABLE site USING fts5(n)").close()
    assert run("put", "-d", "db", "site_data", "a", "{}")[0] == 0
    assert_rejected("virtual table", "site_data")


def test_collections_that_differ_in_case_do_not_replace_each_other():
    with velocity.open("db") as db:
        db.create_collection("Users")
    assert export()[0] == 2 and not APP.exists()


@pytest.mark.parametrize("lock", ["BEGIN IMMEDIATE", "BEGIN; SELECT * FROM users"])
def test_a_locked_database_is_reported(lock, monkeypatch):
    monkeypatch.setattr(sqlite_tables, "LOCK_TIMEOUT", 0.01)
    with closing(connect(TABLES + lock)):
        code, errors = export("users")
    assert code == 1 and "app.sqlite: database is locked" in errors
    assert rows("users")[0] == ("a", "Old", 1)


@pytest.mark.slow
@pytest.mark.parametrize(("handler", "code"), [("SIG_IGN", 1), ("SIG_DFL", -signal.SIGXFSZ)])
def test_a_write_error_or_kill_during_the_commit_changes_no_table(handler, code):
    connect(f"{TABLES} CREATE TABLE large AS SELECT zeroblob(1000000)").close()
    before = rows("users"), rows("sqlite_master")
    program = f"""
import resource, signal, sys
from velocity.py.tools.cli import main
signal.signal(signal.SIGXFSZ, signal.{handler})
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
resource.setrlimit(resource.RLIMIT_FSIZE, ({APP.stat().st_size + 50_000},) * 2)
sys.exit(main("export -d db users notes -o {APP}".split()))
"""
    assert subprocess.run([sys.executable, "-c", program], timeout=DEADLINE).returncode == code
    assert Path(f"{APP}-journal").exists() == (code < 0)
    assert (rows("users"), rows("sqlite_master")) == before
    assert export() == (0, "") and rows("pragma_integrity_check") == [("ok",)]


@pytest.mark.slow
def test_concurrent_exports_to_a_new_file_keep_both_tables():
    command = [sys.executable, "-m", "velocity", "export", "-d", "db", "-o", APP]
    with Program([*command, "users"]) as first, Program([*command, "notes"]) as second:
        assert first.wait(DEADLINE) == second.wait(DEADLINE) == 0
    assert rows("users") == USERS and len(rows("notes")) == 100


def test_the_wal_of_a_removed_database_is_not_applied_to_a_new_one():
    with closing(connect(f"PRAGMA journal_mode=wal; {TABLES}")):
        shutil.copy(f"{APP}-wal", "saved")
    APP.unlink()
    shutil.move("saved", f"{APP}-wal")
    assert export("users") == (0, "") and rows("users") == USERS


def test_links_and_permissions_are_kept():
    connect(TABLES).close()
    APP.chmod(0o640)
    before, link = APP.stat(), Path("file:link?.sqlite")
    link.symlink_to(APP)
    assert export("users", to=link) == (0, "") and rows("users") == USERS and link.is_symlink()
    assert (APP.stat().st_ino, APP.stat().st_mode) == (before.st_ino, before.st_mode)


def test_a_compressed_database_keeps_its_other_tables():
    path = Path("app.sqlite.gz")
    assert export("notes", to=path) == export("users", to=path) == (0, "")
    APP.write_bytes(gzip.decompress(path.read_bytes()))
    assert rows("users") == USERS and len(rows("notes")) == 100
    path.write_bytes(path.read_bytes()[:-20])
    assert_rejected("truncated or corrupt", "users", to=path)


def test_another_format_does_not_overwrite_a_database():
    connect(TABLES).close()
    assert_rejected("Use --format sqlite", "users", "--format", "csv")
    assert_rejected("Use --format sqlite", "users", to=APP.rename("app"))


def test_only_an_empty_file_becomes_a_database():
    APP.write_bytes(b"encrypted, perhaps")
    assert_rejected("is not an SQLite database")
    APP.write_bytes(b"SQLite format 3\0" + b"corrupt" * 1000)
    assert_rejected("not a database")
    APP.write_bytes(b"")
    assert export() == (0, "") and rows("users") == USERS


@pytest.mark.parametrize("path", ["book.xlsx", "book.xlsx.gz"])
def test_a_workbook_is_replaced_only_if_all_its_sheets_are_exported(path):
    pytest.importorskip("openpyxl")
    assert export("users", to=path) == export(to=path) == (0, "")
    assert_rejected("would be lost: 'notes'", "users", to=path)
    assert_rejected("is an Excel workbook", "--format", "json", to=path)


def test_a_backup_is_not_replaced():
    with velocity.open("db") as db:
        db.backup("nightly")
    assert_rejected("nightly is a backup", "--format", "json", to="nightly")


def test_a_directory_and_the_files_of_a_database_are_not_replaced():
    assert_rejected("reserved in a data directory", to="db/MANIFEST")
    assert export("--format", "sqlite", to="db") == (2, "velocity export: db: Is a directory\n")


def test_standard_output_that_appends_to_a_file_keeps_its_content():
    command = [sys.executable, "-m", "velocity", "export", "-d", "db", "users", "-o", "/dev/stdout"]
    with open("all.jsonl", "a") as file:
        print("earlier", file=file, flush=True)
        subprocess.run(command, stdout=file, check=True, timeout=DEADLINE)
    first, *exported = Path("all.jsonl").read_text().splitlines()
    assert (first, len(exported)) == ("earlier", len(USERS))
