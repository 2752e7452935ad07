"""An asyncio typed collection gives access to its underlying collection."""

from dataclasses import dataclass

import velocity
from support.waiting import run_async


@dataclass
class Job:
    state: str


def test_untyped_returns_the_id_of_a_claimed_document():
    async def claim():
        async with velocity.aio.open() as db:
            plain = await db.create_collection("jobs")
            jobs = await db.collection("jobs", type=Job)
            assert jobs.untyped is plain and jobs.type is Job
            await jobs.put("a", Job("waiting"))
            claimed = await jobs.untyped.find_one_and_update({}, {"state": "running"})
            return claimed.id, await jobs.get("a")

    assert run_async(claim()) == ("a", Job("running"))
