"""Typed handles as type checkers see them."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

import velocity
from support.waiting import DEADLINE

PROGRAM = """
from __future__ import annotations

from dataclasses import dataclass
from typing import Optional, TypedDict
from typing_extensions import assert_type

import velocity
import velocity.aio
from velocity import Document


@dataclass
class User:
    name: str
    age: int = 0


class Job(TypedDict):
    state: str


db = velocity.open()
users = db.collection("users", type=User)
jobs = db.collection("jobs", type=Job)
users.put("a", User("Ann", 3))
users["b"] = User("Bo")
assert_type(users["a"], User)
assert_type(users.get("a"), Optional[User])
assert_type(list(users.find({"age": 3})), list[User])
assert_type(list(users.values()), list[User])
assert_type(jobs.get("x"), Optional[Job])
assert_type(db.collection("users")["a"], Document)

stages = [{"$set": {"age": 4}}]
low = [{"mark": {"$lt": 3}}]
users.update("a", stages, array_filters=low)
db["users"].update("a", stages, array_filters=low)
db["users"].update_where({}, stages, array_filters=low)
db.batch([velocity.BatchOperation("update", "users", "a", stages, array_filters=low)])
assert_type(users.find_one_and_update({}, stages, [("age", -1)], ttl=60), Optional[User])


@db.memoize(ttl=60)
def double(x: int) -> int:
    return 2 * x


assert_type(double(3), int)


async def main() -> None:
    async with velocity.aio.open() as db:

        @db.memoize(ttl=60)
        async def text(x: int) -> str:
            return str(x)

        assert_type(await text(3), str)
        users = await db.collection("users", type=User)
        assert_type(await users.put("a", User("Ann", 3)), int)
        assert_type(await users.get("a"), Optional[User])
        assert_type(await users.get_many(["a"]), list[Optional[User]])
        assert_type(await users.find_one({"age": 3}), Optional[User])
        assert_type(list(await users.find({"age": 3})), list[User])
        assert_type([user async for user in users.scan("a")], list[User])
        assert_type(await (await db.collection("users")).get("a"), Optional[Document])
        plain = await db.collection("users")
        """
WRONG = 'await users.put("c", {"name": "Cy"})\n', '\n\nusers.put("c", {"name": "Cy"})\n'
CHECKERS = {"mypy": ["--config-file=", "--strict"], "pyright": ["--pythonpath", sys.executable]}


@pytest.mark.slow
@pytest.mark.parametrize("checker", CHECKERS)
def test_typed_handles(checker, tmp_path):
    pytest.importorskip(checker)
    pytest.importorskip("typing_extensions")

    def check(program):
        (tmp_path / "program.py").write_text(program, encoding="utf-8")
        command = [sys.executable, "-m", checker, *CHECKERS[checker], str(tmp_path / "program.py")]
        root = Path(velocity.__file__).parents[1]
        return subprocess.run(command, cwd=root, capture_output=True, text=True, timeout=DEADLINE)

    done = check(PROGRAM)
    assert done.returncode == 0, done.stdout
    for line in WRONG:
        done = check(PROGRAM + line)
        assert done.returncode == 1 and '"User"' in done.stdout
    done = check(PROGRAM + "await plain.find_one_and_update({}, {}, upsret=True)\n")
    assert done.returncode == 1 and '"upsret"' in done.stdout
