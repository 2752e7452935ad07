"""A change stream resumes from its token after a restart, within the retention of the history."""

import velocity

settings = {"storage_mode": "persistent", "history_size": "16MB", "history_age": 3600}

with velocity.open("data", **settings) as db:
    assert db.config.history_age == 3600 and db.config.history_size >= 16_000_000
    outbox, noise = db.create_collection("outbox"), db.create_collection("noise")
    with outbox.watch() as changes:
        outbox.put("first", {})
        assert changes.next(timeout=60).id == "first"
        token = changes.resume_token
    for n in range(2000):
        noise.put("counter", {"n": n, "text": "x" * 1000})
    outbox.put("second", {})

with velocity.open("data", **settings) as db, db["outbox"].watch(since=token) as changes:
    assert changes.next(timeout=60).id == "second"
