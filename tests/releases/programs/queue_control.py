"""Queue settings, keys, replacements, pauses, cancellations and listings, embedded and served."""

from datetime import timedelta

import velocity


def use(db, name):
    queue = db.queue(name)
    queue.configure(lease=timedelta(hours=1), max_attempts=2, backoff=1800, time_limit=7200)
    queue.configure(keep=None, keep_dead=3600, key_limit=1)
    assert (
        queue.settings().items()
        >= {
            "lease": 3600,
            "max_attempts": 2,
            "backoff": 1800,
            "time_limit": 7200,
            "keep": None,
            "keep_dead": 3600,
            "key_limit": 1,
        }.items()
    )

    opening, deposit = queue.put_many(["open", "deposit"], key="ada")
    queue.put("close", key="bob")
    jobs = queue.claim_many(10)
    assert (
        [(job.body, job.key) for job in jobs] == [("open", "ada"), ("close", "bob")]
        and queue.get(deposit).blocked
        and queue.counts()["delayed"] == 1
    )
    assert queue.done_many(jobs, results=[1, 2]) == [True, True] and queue.get(opening).result == 1
    try:
        with queue.claim(wait=60):
            raise KeyError("no")
    except KeyError:
        info = queue.get(deposit)
    assert (
        (info.state, info.key, info.attempts, info.max_attempts, info.finished)
        == ("delayed", "ada", 1, 2, None)
        and "KeyError" in info.traceback
        and info.worker
    )
    assert info.created and 1700 < (info.due - info.started).total_seconds() < 2600

    for revision in range(3):
        assert queue.put(revision, id="index", topic="index", replace=True) == "index"
    with queue.claim("index") as job:
        assert (
            job.body == 2
            and queue.put(3, id="index", topic="index", replace=True)
            and queue.claim("index") is None
        )
    job = queue.claim("index")
    assert (
        (job.body, job.attempts, job.cancelled) == (3, 1, False)
        and not queue.cancel("index")
        and queue.cancel("index", running=True)
        and job.cancelled
    )
    job.retry(delay=0)
    assert queue.claim("index") is None

    ids = queue.put_many(range(5), topic="mail")
    queue.pause(topic="mail")
    assert (
        queue.claim() is None
        and queue.paused(topic="mail")
        and not queue.paused()
        and queue.paused_topics() == ["mail"]
    )
    queue.resume(topic="mail")
    assert queue.claim().release(keep_position=True) and {"default", "mail"} <= set(queue.topics())
    page = queue.list(state="ready", topic="mail", limit=3)
    assert [job.id for job in page + queue.list("ready", after=page[-1].cursor)] == ids
    queue.pause()


with (
    velocity.open("data") as db,
    velocity.serve(db, "127.0.0.1:0") as server,
    velocity.connect(*server.addresses, timeout=60) as client,
):
    use(db, "embedded")
    use(client, "served")
with velocity.open("data") as db:
    queue = db.queue("served")
    assert queue.claim() is None
    queue.resume()
    assert queue.claim().body == 0
