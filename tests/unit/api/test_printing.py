"""Printing a result that is read on demand names the way to read it, and consumes nothing."""

from dataclasses import dataclass

import pytest

import velocity
import velocity.aio
from support.waiting import run_async


@dataclass
class User:
    age: int


RESULTS = {
    "scan": lambda db: db["users"].scan(),
    "ids": lambda db: iter(db["users"]),
    "scan of a transaction": lambda db: db.transaction().scan("users"),
    "scan of a queue": lambda db: db["jobs"].scan(),
    "cursor": lambda db: db["users"].cursor(),
    "keys": lambda db: db["users"].keys(),
    "values": lambda db: db["users"].values(),
    "items": lambda db: db["users"].items(),
    "typed keys": lambda db: db.collection("users", type=User).keys(),
    "typed items": lambda db: db.collection("users", type=User).items(),
    "typed scan": lambda db: db.collection("users", type=User).scan(),
    "typed watch": lambda db: db.collection("users", type=User).watch(since=0),
    "watch": lambda db: db["users"].watch(since=0),
}


@pytest.mark.parametrize("result", RESULTS)
@pytest.mark.parametrize("connected", [False, True])
def test_a_lazy_result_names_the_remedy(result, connected, tmp_path):
    with velocity.open(tmp_path, share=True) as owner:
        owner.create_collection("users").put("ada", {"age": 36})
        owner.queue("jobs").put(1)
        with velocity.connect(f"unix:{tmp_path}/velocity.sock") as client:
            printed = RESULTS[result](client if connected else owner)
            assert "Read it with a for loop" in str(printed)
            assert next(iter(printed))


def test_an_asynchronous_result_names_the_remedy():
    async def main():
        async with velocity.aio.open() as db:
            users = await db.create_collection("users")
            async with users.cursor() as cursor, users.watch() as watch:
                assert "async for" in str(cursor) and "async for" in str(watch)

    run_async(main())
