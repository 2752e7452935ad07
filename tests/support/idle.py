"""Lets time pass for the policy for disk space, by shifting the engines' clock."""

from contextlib import contextmanager

from velocity._core import engine


class Clock:
    def __init__(self, db):
        self._db, self._shift = db, 0

    def advance(self, seconds=60):
        """By default, long enough for a database without traffic to count as idle."""
        self._shift += seconds
        engine.clock_shift(self._shift)
        self._db.create_collection("clock", if_not_exists=True).put("tick", {})  # wakes it


@contextmanager
def shifted_clock(db):
    try:
        yield Clock(db)
    finally:
        engine.clock_shift(0)
