"""Typed methods accept their own names of parameters, and those of the untyped methods."""

from dataclasses import dataclass

import pytest

import velocity
import velocity.aio
from support.waiting import run_async


@dataclass
class User:
    name: str


@pytest.fixture
def users():
    with velocity.open() as db:
        yield db.create_collection("users", type=User)


@pytest.mark.parametrize(("value", "key"), [("value", "key"), ("fields", "id")])
def test_both_names_are_accepted(users, value, key):
    assert users[users.add(**{value: User("added")})] == User("added")
    for version, write in enumerate((users.insert, users.put, users.replace), 1):
        assert write(id="a", **{value: User(write.__name__)}) == version
        assert users["a"] == User(write.__name__)
    assert users.pop(**{key: "a"}) == User("replace")
    assert users.pop(**{key: "a"}, default=None) is None
    assert users.setdefault(**{key: "a"}, default=User("new")) == users["a"] == User("new")


def test_asyncio_accepts_the_untyped_names():
    async def main():
        async with velocity.aio.open() as db:
            users = await db.create_collection("users", type=User)
            await users.put(id="a", fields=User("Ada"))
            assert await users.setdefault(id="a", default=User("Bob")) == User("Ada")
            assert await users.pop(id="a") == User("Ada")

    run_async(main())


def test_an_argument_is_passed_exactly_once(users):
    user = User("Ada")
    for call in (
        users.add,
        users.pop,
        users.setdefault,
        lambda: users.add(user, fields=user),
        lambda: users.put("a", user, fields=user),
        lambda: users.pop("a", id="a"),
    ):
        with pytest.raises(TypeError):
            call()
    assert len(users) == 0
