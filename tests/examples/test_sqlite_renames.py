"""A rename through another connection, between any two statements of a write to SQLite."""

from contextlib import contextmanager

import pytest

import velocity
from examples.sqlite_backend.velocity_sqlite import SQLiteBackend
from support.stale_writes import WRITES, rename_at_each_step
from support.waiting import DEADLINE


class PausingBackend(SQLiteBackend):
    action = None

    @contextmanager
    def before_step(self, action):
        self.action = action
        try:
            yield
        finally:
            self.action = None

    def connected(self):
        if self.action and not self.connection.in_transaction:  # a rename would wait for that
            self.action()
        return super().connected()


velocity.backend.register_backend("pausing-sqlite", PausingBackend)


@pytest.mark.parametrize("write", WRITES)
def test_a_write_precedes_the_rename_or_fails(tmp_path, write):
    url = f"pausing-sqlite://{tmp_path}/app.db"
    with velocity.connect(url, timeout=DEADLINE) as db, velocity.connect(url) as other:
        rename_at_each_step(db, other, write, db._backend.before_step)
