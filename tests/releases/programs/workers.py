"""queue.work with threads and with asyncio, and typed bodies."""

import asyncio
import threading
from dataclasses import dataclass
from uuid import UUID

import velocity


@dataclass
class Email:
    to: str
    user: UUID = UUID(int=7)


def send(job: velocity.Job[Email]):
    if job.body.to == "nobody" or job.body.to == "busy" and job.attempts == 1:
        raise ValueError(job.body.to)
    if job.body.to == "recorded":
        return db.run_transaction(lambda tx: (tx.put("sent", job.id, {}), tx.done(job)))
    if job.body.to == "together":
        both.wait(60)
    return job.body.user.int


with velocity.open("data") as db:
    sent, stop, both = db.create_collection("sent"), threading.Event(), threading.Barrier(2)
    emails: velocity.Queue[Email] = db.queue("emails", type=Email, keep=3600, lease=600)
    emails.configure(max_attempts=2, backoff=0.01)
    ids = emails.put_many(
        [Email(to) for to in ("together", "together", "busy", "nobody", "recorded")], topic="mail"
    )
    other = emails.put(Email("ada"), topic="other")
    worker = threading.Thread(
        target=lambda: emails.work(
            handler=send, topics=["mail"], concurrency=2, stop=stop, grace=60
        ),
        daemon=True,
    )
    worker.start()
    ended = [emails.wait(id, timeout=60) for id in ids]
    stop.set()
    worker.join()
    assert [(job.state, job.attempts, job.result) for job in ended] == [
        ("done", 1, 7),
        ("done", 1, 7),
        ("done", 2, 7),
        ("dead", 2, None),
        ("done", 1, None),
    ]
    assert (
        "ValueError" in ended[3].error
        and ended[3].finished
        and list(sent) == ids[4:]
        and emails.get(other).body == Email("ada")
    )


async def main():
    stop = asyncio.Event()

    async def greet(job):
        stop.set()
        await asyncio.sleep(0.01)
        return f"hello {job.body.to}"

    async with velocity.aio.open("data") as db:
        emails = await db.queue("emails", type=Email, keep=3600, lease=600)
        await emails.work(greet, concurrency=2, stop=stop, signals=False)
        assert [job.result for job in await emails.list("done", "other")] == ["hello ada"] and (
            await emails.settings()
        )["max_attempts"] == 2


asyncio.run(main())
