"""A query by id succeeds on storage that cannot supply the sample for its warnings."""

from dataclasses import dataclass
from datetime import date

import pytest

import velocity
from examples.sqlite_backend.velocity_sqlite import SQLiteBackend
from velocity.backend import ConnectOptions

FILTER = {"_id": "a", "due": date(2026, 3, 1)}


@dataclass
class Invoice:
    due: date = date.min


@pytest.fixture
def db(error, tmp_path):
    class Unscannable(SQLiteBackend):
        def scan_records(self, *_):
            raise error("no scans")

    backend = Unscannable(f"sqlite://{tmp_path}/data", ConnectOptions())
    with velocity.VelocityDB(backend=backend) as db:
        db.create_collection("c").put("a", {"due": FILTER["due"]})
        yield db


@pytest.mark.parametrize(
    "error",
    [
        velocity.NotFoundError,
        velocity.PermissionDeniedError,
        velocity.QueryTimeoutError,
        velocity.StorageError,
        velocity.UnavailableError,
        MemoryError,
    ],
)
def test_an_error_of_the_sample_is_ignored(db, tmp_path):
    assert db["c"].count(FILTER) == 1
    assert db.collection("c", type=Invoice).count(FILTER) == 1
    assert db.run_transaction(lambda tx: tx.count("c", FILTER)) == 1
    (tmp_path / "a.csv").write_text("k,n\nb,1\n")
    assert db["c"].import_file(tmp_path / "a.csv", id_field="k").documents == 1


@pytest.mark.parametrize("error", [KeyboardInterrupt, SystemExit, TimeoutError])
def test_what_a_signal_handler_raises_propagates(db, error):
    with pytest.raises(error):
        db["c"].count(FILTER)
