"""Runs public cases of the query language on the embedded engine and on MongoDB.

Usage: python -m support.mongodb python .ci/check_language.py DIRECTORY [KIND...]

The directory has the cases and their runner. The engine departs from a few cases by design, so a
case fails here if its verdicts on the two backends differ.
"""

from __future__ import annotations

import json
import runpy
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import velocity
from support.mongodb import TIMEOUT, new_database

REUSED = {"again", "c1", "c2"}  # the runner's names of the collections that most cases use


class Reusing:
    """A database that empties those collections, which is much faster than to drop them."""

    def __init__(self, db: velocity.Database) -> None:
        self._db = db

    def __getattr__(self, name: str) -> Any:
        return getattr(self._db, name)

    def __getitem__(self, name: str) -> velocity.Collection:
        return self._db[name]

    def create_collection(self, name: str) -> velocity.Collection:
        return self._db.create_collection(name, if_not_exists=name in REUSED)

    def drop_collection(self, name: str) -> None:
        if name in REUSED and not self._db[name].indexes:
            self._db[name].clear()
        else:
            self._db.drop_collection(name)


class Unordered:
    """Sorts the result that a verdict quotes in place of a refusal. Its order is unspecified."""

    def refused(self, case: dict[str, Any], call: Callable[[], Any]) -> Any:
        def result() -> Any:
            found = call()
            is_quoted = case["expect"] == "refused" and isinstance(found, list)
            return sorted(found, key=repr) if is_quoted else found

        return super().refused(case, result)  # type: ignore[misc]


def verdict(runner: Any, case: dict[str, Any]) -> str:
    """Return what differs from the case's expected result."""
    runner.count = 0
    try:
        return "; ".join(runner.run(case))
    except Exception as error:
        return repr(error)


def main(directory: str, *kinds: str) -> int:
    new_runner = type("Runner", (Unordered, runpy.run_path(f"{directory}/run.py")["Runner"]), {})
    cases = json.loads(Path(directory, "cases.json").read_text())
    cases = [case for case in cases if not kinds or case["do"] in kinds]
    embedded, sharded, failed = new_runner(), new_runner(), 0
    with new_database() as url, velocity.connect(url, timeout=TIMEOUT) as db:
        sharded.db = Reusing(db)
        db.create_collection("again")
        for case in cases:
            if (found := verdict(sharded, case)) != verdict(embedded, case):
                print(f"{case['source']}: {case['name']}: {found or 'passes only on MongoDB'}")
                failed += 1
    print(f"{len(cases) - failed} cases have the engine's verdict, {failed} do not")
    return 1 if failed or not cases else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
