"""Optimistic locking by revision, which does not match a document that was created again."""

import asyncio
from dataclasses import dataclass

import velocity
from velocity import BatchOperation, CASRequest, Compare


@dataclass
class Lease:
    holder: str
    etag: str = ""


def use(db, name):
    leases = db.create_collection(name)
    leases.put("a", {"holder": "ann"})
    first = leases["a"]
    leases.delete("a")
    leases.put("a", {"holder": "ann"})
    second = leases["a"]
    assert (
        isinstance(first.revision, str)
        and first.version == second.version
        and first.revision != second.revision == leases.find_one({}).revision
    )
    assert not leases.compare_and_swap(
        "a", value={"holder": "bob"}, expected_revision=first.revision
    )
    assert (
        leases.compare_and_swap(
            CASRequest("a", value={"holder": "bob"}, expected_revision=second.revision)
        ).revision
        == leases["a"].revision
    )
    write = [BatchOperation("update", name, "a", {"holder": "eve"})]
    assert [
        db.transact([Compare(name, "a", expected_revision=each.revision)], write).succeeded
        for each in (second, leases["a"])
    ] == [False, True]
    typed = db.collection(name, type=Lease, revision_field="etag")
    lease = typed["a"]
    assert lease == Lease("eve", leases["a"].revision)
    lease.holder = "kim"
    assert [typed.compare_and_swap("a", value=lease).success for _ in range(2)] == [
        True,
        False,
    ] and leases["a"].fields == {"holder": "kim"}
    return leases["a"].revision


async def after_a_restart(revision):
    async with velocity.aio.open("data") as db:
        assert await (await db.collection("served")).compare_and_swap(
            "a", value={"holder": "lee"}, expected_revision=revision
        )


with (
    velocity.open("data") as db,
    velocity.serve(db, "127.0.0.1:0") as server,
    velocity.connect(*server.addresses, timeout=60) as client,
):
    use(db, "embedded")
    revision = use(client, "served")
asyncio.run(after_a_restart(revision))
