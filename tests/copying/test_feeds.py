"""A feed of a server receives summaries, and reports what a local one does."""

import random
from contextlib import closing

import velocity
from velocity.py.tools.copying import feeds


def test_a_server_summarizes_changes(tmp_path, monkeypatch):
    monkeypatch.setattr(feeds, "TURN", 60)
    events, add, rng = [], feeds.Feed._add, random.Random(1)
    monkeypatch.setattr(feeds.Feed, "_add", lambda *each: events.append(add(*each)))
    with (
        velocity.open(tmp_path) as db,
        velocity.serve(db, "127.0.0.1:0") as server,
        velocity.connect(server.addresses[0]) as client,
        closing(feeds.Feed(items := db.create_collection("items"))) as local,
        closing(feeds.Feed(client["items"])) as remote,
    ):
        for count in 1, 2, 0, 3, 12_000, 500:
            ids = [str(n) for n in rng.sample(range(20_000), count)]
            items.put_many((id, {}) for id in ids)
            for id in ids[2:300]:
                items.put("hot", {"last": id})
                items.delete(id)
            expected = local.take()
            events.clear()
            found = remote.take()
            assert len(events) <= 1 + count // 50
            assert (found.ids.keys(), found[1:]) == (expected.ids.keys(), expected[1:])
            with closing(feeds.Feed(client["items"], found.position)) as resumed:
                assert resumed.take().position == found.position
