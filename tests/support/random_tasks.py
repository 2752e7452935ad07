"""Seeded calls whose results must be the same with and without asyncio."""

import random
from typing import Any

import velocity

IDS = [f"d{n:02}" for n in range(40)]


def fields(rng: random.Random) -> dict[str, Any]:
    return {"n": rng.randrange(10**9), "k": rng.randrange(4), f"x{rng.randrange(9)}": "x" * 50}


def random_call(rng: random.Random) -> tuple[str, tuple[Any, ...], dict[str, Any]]:
    """A method and its arguments, for a collection with an index on (k, n). Some are invalid."""
    id, ids, where = rng.choice(IDS), rng.sample(IDS, 3), {"k": rng.randrange(5)}
    return rng.choice(
        [
            ("get", (id,), {}),
            ("get", (id, "none"), {"consistency": "local"}),
            ("get", (7,), {}),
            ("get_many", (ids,), {}),
            ("put", (id, fields(rng)), {}),
            ("put", (id, {"n": object}), {}),
            ("insert", (id, fields(rng)), {"ttl": 3600}),
            ("replace", (id,), {"fields": fields(rng)}),
            ("update", (id, {"m": 1}), {}),
            ("update", (id, {"$inc": {"a.b": 1}, "$push": {"log": 1}}), {}),
            ("update", (id, {"$inc": {"x1": 1}}), {}),
            ("update", (id, [{"$set": {"m": "$k"}}]), {}),
            ("delete", (id,), {}),
            ("pop", (id,), {}),
            ("pop", (id, "none"), {}),
            ("setdefault", (id, fields(rng)), {}),
            ("compare_and_swap", (id, where, {"m": 2}), {}),
            ("put_many", ([(each, fields(rng)) for each in ids],), {}),
            ("insert_many", ([(each, fields(rng)) for each in ids[:2]],), {}),
            ("delete_many", (ids[:2],), {}),
            ("count", (), {}),
            ("count", (where,), {}),
            ("count", ({**where, "m": 1},), {}),
            ("count", ({"k": {"$nope": 1}},), {}),
            ("find", (where,), {"sort": "n", "limit": 2}),
            ("find", (), {"filter": where, "sort": "-n", "limit": 2, "fields": ["n"]}),
            ("find", (where,), {"sort": [("m", 1), ("n", 1)]}),
            ("find_one", (where,), {"sort": "n"}),
            ("find_one", ({"_id": id},), {}),
            ("find_one_and_update", (where, {"$set": {"k": 3}}), {"sort": "n"}),
            (
                "find_one_and_update",
                (where, {"$inc": {"m": 1}}),
                {"sort": "n", "return_new": False},
            ),
            ("find_one_and_update", ({"_id": id}, {"$set": fields(rng)}), {"upsert": True}),
            ("find_one_and_delete", (where,), {"sort": "n"}),
        ]
    )


def comparable(result: Any) -> Any:
    if isinstance(result, velocity.Document):
        return result.id, result.version, result.to_dict()
    if isinstance(result, velocity.QueryResult):
        return comparable(result.documents), result.has_more, result.total
    if isinstance(result, velocity.CASResult):
        return result.success, result.version
    return [comparable(each) for each in result] if isinstance(result, list) else result


async def compare_with_blocking_calls(db: Any, seed: Any, count: int) -> None:
    """Make the same calls on a new collection of `db`, and on one without asyncio."""
    rng, ours = random.Random(seed), await db.create_collection("compared")
    await ours.create_index(["k", "n"])
    with velocity.open() as plain:
        theirs = plain.create_collection("compared")
        theirs.create_index(["k", "n"])
        for _ in range(count):
            name, args, kwargs = random_call(rng)
            try:
                expected = comparable(getattr(theirs, name)(*args, **kwargs))
            except velocity.VelocityError as error:
                expected = type(error), str(error)
            handle, first = rng.choice([(ours, ()), (db, ("compared",))])
            try:
                got = comparable(await getattr(handle, name)(*first, *args, **kwargs))
            except velocity.VelocityError as error:
                got = type(error), str(error)
            assert got == expected, (name, args, kwargs)
        assert comparable(await ours.values()) == comparable(list(theirs.values()))
