"""Change streams: ordered, filtered, resumed after a restart, and shared by threads."""

import threading
import time

import velocity
from velocity import ChangeEvent, HistoryLostError, Watch

db = velocity.open("watch", storage_mode="persistent")
users = db.create_collection("users")
with users.watch() as changes:
    assert isinstance(changes, Watch) and not changes.closed
    users.insert("ann", {"age": 30})
    users.update("ann", {"age": 31})
    users.delete("ann")
    events = [event for _, event in zip(range(3), changes)]
    assert [(event.kind, event.id, event.version) for event in events] == [
        ("insert", "ann", 1),
        ("update", "ann", 2),
        ("delete", "ann", 2),
    ]
    assert events[0].document["age"] == 30 and events[2].document is None
    assert events[0].sequence < events[1].sequence and events[0].position >= 0
    assert changes.next(timeout=0) is None
assert changes.closed and list(changes) == []
with users.watch(filter={"age": {"$gte": 18}}, since=None) as adults:
    users.insert_many([("kim", {"age": 12}), ("lee", {"age": 42})])
    assert adults.next().id == "lee"
with users.watch(since=events[-1].sequence) as changes:
    batch = [changes.next(timeout=1) for _ in range(2)]
    assert (
        [event.id for event in batch] == ["kim", "lee"]
        and batch[0].sequence == batch[1].sequence
        and batch[0].position < batch[1].position
    )
db.close()

db = velocity.open("watch", storage_mode="persistent")
users = db["users"]
with users.watch(since=batch[0]) as changes:
    assert changes.next(timeout=0).id == "lee"
with db.watch("users", since=0) as changes:
    assert len([event for event in iter(lambda: changes.next(0), None)]) == 5  # noqa: C416
event = ChangeEvent(kind="insert", id="x", document=None, version=1, sequence=2, position=0)
assert (event.kind, event.position) == ("insert", 0)

heard = []
changes = users.watch()
listener = threading.Thread(target=lambda: heard.extend(event.id for event in changes))
listener.start()
users.insert("fay", {})
while not heard:
    time.sleep(0.001)
changes.close()
listener.join()
for n in range(3):
    users.put("fay", {"n": n})
db.compact()
try:
    with users.watch(since=0) as changes:  # if the history is kept, it must be complete
        assert [event.id for event in iter(lambda: changes.next(0), None)] == ["ann"] * 3 + [
            "kim",
            "lee",
        ] + ["fay"] * 4
except HistoryLostError as error:
    users.watch(since=error.floor).close()
changes = users.watch()
db.drop_collection("users")
try:
    changes.next(timeout=5)
except velocity.NotFoundError:
    db.close()
else:
    raise AssertionError
