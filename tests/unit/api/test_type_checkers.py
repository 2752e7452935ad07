"""Typed handles as type checkers see them."""

import re

import pytest

from support.type_checkers import CHECKERS, type_check

PROGRAM = """
from dataclasses import dataclass
from typing import Any, Optional, TypedDict, assert_type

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
assert_type(db["users"].find()[0], Document)
assert_type(db["users"].pop("a"), Document)
assert_type(db.get(collection="users", id="a"), Optional[Document])
assert_type(db.get("users", "a", 5), Document | int)
assert_type(db.count(collection="users"), int)
assert_type(db.transaction().get("users", "a"), Optional[Document])
assert_type(db.create_collection("users"), velocity.Collection)
assert_type(db.create_collection("users", type=User), velocity.TypedCollection[User])
assert_type(users.find()[0], User)
assert_type(users.pop("a", None), Optional[User])
assert_type(users.compare_and_swap("a", value=User("Ann")).current_value, Optional[User])
assert_type(users.search("Ann")[0].document, User)
assert_type(next(users.watch()).document, Optional[User])
assert_type(users.in_transaction(db.transaction()).get("a"), Optional[User])
users.put_many({"a": User("Ann")})
users.put_many([("a", User("Ann"))])

stages = [{"$set": {"age": 4}}]
low = [{"mark": {"$lt": 3}}]
users.update("a", stages, array_filters=low)
users.update("a", users["b"], exclude_unset=False)
db["users"].update("a", stages, array_filters=low)
db["users"].update_where({}, stages, array_filters=low)
db.batch([velocity.BatchOperation("update", "users", "a", stages, array_filters=low)])
assert_type(users.find_one_and_update({}, stages, sort=[("age", -1)], ttl=60), Optional[User])

queue = db.queue("users", type=User)
bare: velocity.Queue = queue
untyped = db.queue("any")
untyped.put(5)
assert_type(untyped.claim(wait=None).body, Any)
assert_type(queue.claim(wait=5), Optional[velocity.Job[User]])
assert_type(queue.list()[0].body, User)
assert_type(queue.wait("a"), Optional[velocity.JobInfo[User]])
with queue.claim(wait=None) as claimed:
    assert_type(claimed.body, User)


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
        made = await db.create_collection("users", type=User, id_field="name")
        assert_type(made, velocity.aio.AsyncTypedCollection[User])
        assert_type(await users.get("a", 5), User | int)
        assert_type(await users.pop("a"), User)
        assert_type(await users.popitem(), tuple[str, User])
        assert_type(await users.values(), list[User])
        assert_type(await users.add_many([User("Ann")]), list[str])
        assert_type(await users.find_one_and_update({}, {}), Optional[User])
        assert_type([user async for user in users.cursor()], list[User])
        assert_type([event.document async for event in users.watch()], list[Optional[User]])
        assert_type(await plain.values(), list[Document])
        assert_type(await plain.get("a", 5), Document | int)
        assert_type(await db.get(collection="users", id="a"), Optional[Document])
        assert_type((await db.find(collection="users"))[0], Document)
        queue = await db.queue("users", type=User)
        assert_type(await queue.put(User("Ann"), key="a"), Optional[str])
        assert_type(await queue.get("a"), Optional[velocity.JobInfo[User]])
        assert_type((await queue.list())[0].body, User)
        assert_type((await queue.claim_many(2))[0].body, User)
        async with await queue.claim(wait=None) as claimed:
            assert_type(claimed.body, User)
        await (await db.queue("any")).put(5)
        async with db.transaction() as tx:
            assert_type(await tx.get("users", "a"), Optional[Document])
            assert_type(await users.in_transaction(tx).find_one(), Optional[User])
        """
# Wrong lines, which continue PROGRAM, and a word of the error for each.
WRONG = {
    'await users.put("c", {"name": "Cy"})': "User",
    "        await plain.find_one_and_update({}, {}, upsret=True)": "upsret",
    "        await queue.put(5)": "User",
    "        await queue.put_many([5])": "User",
    "queue.put(5)": "User",
    'users.put("c", {"name": "Cy"})': "User",
    'db["users"].find({}, sort=5)': '"sort"',
    'velocity.open("data", storage_mode="fast")': "storage_mode",
}


@pytest.mark.slow
@pytest.mark.parametrize("checker", CHECKERS)
def test_typed_handles(checker, tmp_path):
    done = type_check(checker, PROGRAM, tmp_path)
    assert done.returncode == 0, done.stdout
    done = type_check(checker, PROGRAM + "\n".join(WRONG) + "\n", tmp_path)
    reports = re.split(r"program\.py:(?=\d)", done.stdout)
    for number, word in enumerate(WRONG.values(), PROGRAM.count("\n") + 1):
        assert any(each.startswith(f"{number}:") and word in each for each in reports), done.stdout
