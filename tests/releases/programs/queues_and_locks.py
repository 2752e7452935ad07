"""db.queue and db.lock: embedded, through a server with a token, and with asyncio."""

import asyncio
import contextlib
import hashlib
import select
from datetime import UTC, datetime, timedelta

import velocity


def raises(kind, call):
    try:
        call()
    except kind:
        return True


def use(db, name):
    queue = db.queue(
        name, lease=timedelta(hours=1), max_attempts=2, keep=3600, consistency="strong"
    )
    assert (
        queue.name == name
        and name in db.list_queues()
        and queue.claim() is None
        and queue.oldest_age() == 0
    )
    first, second = queue.put_many([{"n": 1}, "two"], topic="mail", ttl=3600)
    assert queue.put(3, id="urgent", priority=9) == "urgent" and queue.put(4, id="urgent") is None
    later, _ = queue.put(5, delay=3600), queue.put(6, at=datetime(2150, 1, 1, tzinfo=UTC))
    assert (
        queue.counts().items()
        >= {"delayed": 2, "ready": 3, "held": 0, "done": 0, "dead": 0}.items()
        and queue.counts("mail")["ready"] == 2
    )
    with queue.listener("mail") as listener:
        assert select.select([listener], [], [], 60)[0]
    with queue.claim(wait=60) as job:
        assert (job.id, job.topic, job.body, job.priority, job.attempts, job.lost) == (
            "urgent",
            "default",
            3,
            9,
            1,
            False,
        )
    assert queue.wait("urgent", timeout=60).state == "done" and not job.done()
    one, two = queue.claim_many(5, ["mail"], lease=600, renew=False)
    assert (
        (one.id, two.id) == (first, second)
        and one.extend(lease=900)
        and queue.job(one.receipt).done(result=[1])
        and queue.get(first).result == [1]
    )
    assert two.retry(error="busy")
    with contextlib.suppress(KeyError), queue.claim("mail") as again:
        assert again.fence > two.fence and again.attempts == 2
        raise KeyError("no")
    assert (
        queue.get(second).state == "dead"
        and "KeyError" in queue.get(second).error
        and queue.jobs.count({"state": "dead"}) == 1
    )
    assert queue.revive(second) and queue.claim().release()

    def settle(job):
        with db.transaction() as tx:
            tx.enqueue(queue, "next", id="next")
            tx.done(job)

    stale = queue.claim(lease=0.01, renew=False)
    fresh = queue.claim(wait=60)
    assert raises(velocity.ConflictError, lambda: settle(stale)) and queue.get("next") is None
    settle(fresh)
    assert (
        queue.claim().fail("broken")
        and queue.get("next").error == "broken"
        and queue.cancel(later)
        and queue.purge() == 1
    )

    with db.lock(name, lease=600) as lock:
        other = db.lock(name, lease=600)
        assert (
            lock.name == name
            and other.locked()
            and not other.acquire(wait=0)
            and not other.release()
            and lock.extend()
            and not lock.lost
        )
    assert other.acquire(renew=False) and other.fence > lock.fence and other.release()


async def use_async(url):
    async with await velocity.aio.from_url(url) as db:
        queue = await db.queue("async", lease=600, keep=600)
        waiting = asyncio.ensure_future(queue.claim(wait=60))
        id = await queue.put("resize")
        async with db.lock("async", lease=600) as lock, await waiting as job:
            assert job.body == "resize" and lock.fence
        assert (await queue.get(id)).state == "done"


def grant(role, token, **more):
    return velocity.Grant(
        role, token_hashes=["sha256:" + hashlib.sha256(token.encode()).hexdigest()], **more
    )


writer, reader = "a" * 64, "b" * 64
with velocity.from_url("velocity://./data?timeout=60") as db:
    use(db, "embedded")
    assert raises(velocity.NotFoundError, lambda: db.queue("nothing", create=False))
with (
    velocity.open(
        access=[grant("read-write", writer), grant("read-only", reader, collections=["served"])]
    ) as db,
    velocity.serve(db, "127.0.0.1:0") as server,
):
    url = f"velocity://{server.addresses[0]}?timeout=60"
    with velocity.from_url(url, token=writer) as client:
        use(client, "served")
    asyncio.run(use_async(f"{url}&token={writer}"))
    with velocity.connect(*server.addresses, token=reader, timeout=60) as client:
        assert client.list_collections() == ["served"] and raises(
            velocity.PermissionDeniedError, lambda: client["served"].delete("next")
        )
    assert raises(velocity.PermissionDeniedError, lambda: velocity.from_url(url))
