"""Each error, its base classes and its details."""

import velocity
from velocity import (
    ConfigError,
    ConflictError,
    ConsistencyError,
    CorruptionError,
    DatabaseClosedError,
    DatabaseLockedError,
    DuplicateKeyError,
    HistoryLostError,
    MemoryLimitError,
    NotFoundError,
    QueryError,
    SchemaError,
    StorageError,
    UnavailableError,
    UniqueError,
    VelocityError,
)

also = {
    NotFoundError: KeyError,
    SchemaError: ValueError,
    QueryError: ValueError,
    ConfigError: ValueError,
    StorageError: OSError,
    MemoryLimitError: MemoryError,
    DuplicateKeyError: Exception,
    UniqueError: Exception,
    ConsistencyError: Exception,
    ConflictError: Exception,
    HistoryLostError: Exception,
    UnavailableError: Exception,
    CorruptionError: Exception,
    DatabaseClosedError: Exception,
    DatabaseLockedError: Exception,
}
for kind, other in also.items():
    assert issubclass(kind, VelocityError) and issubclass(kind, other), kind
assert str(NotFoundError("plain words")) == "plain words"
assert HistoryLostError("m", floor=3).floor == 3 and HistoryLostError("m").floor is None
assert (
    UnavailableError("m", outcome="not-applied").outcome == "not-applied"
    and UnavailableError("m").outcome == "unknown"
)
damage = CorruptionError("m", path="f", offset=5)
assert (damage.path, damage.offset) == ("f", 5)
assert DatabaseLockedError("m", pid=7).pid == 7


def caught(kind, call, *words):
    try:
        call()
    except kind as error:
        assert all(word in str(error) for word in words), str(error)
        return error
    raise AssertionError(f"no {kind.__name__}")


db = velocity.open("errors", storage_mode="persistent")
users = db.create_collection(
    "users",
    velocity.Schema("users").add_field("age", "int").add_field("mail", "string", unique=True),
)
users.put("ann", {"mail": "a@x"})
caught(SchemaError, lambda: users.put("bob", {"age": "old"}), "users", "bob", "age", "INT", "str")
caught(UniqueError, lambda: users.put("bob", {"mail": "a@x"}), "mail", "a@x", "ann")
caught(SchemaError, lambda: users.put("", {}))
caught(SchemaError, lambda: users.put("bob", {"x": {"y": [1, {2}]}}), "set")
caught(SchemaError, lambda: users.put("bob", {"x": 2**63}))
caught(QueryError, lambda: users.find({"age": {"$near": 1}}), "$near")
caught(QueryError, lambda: users.update("ann", {"$paint": {"age": 1}}), "$paint")
caught(NotFoundError, lambda: db["nothing"], "nothing")
caught(DuplicateKeyError, lambda: db.create_collection("users"), "users")
assert len(users) == 1
db.flush()
with open("errors/MANIFEST", "rb") as file:
    manifest = bytearray(file.read())
db.close()
db.close()
caught(DatabaseClosedError, lambda: users.get("ann"))
caught(DatabaseClosedError, db.stats)

small = velocity.open(max_memory=1 << 20)
notes = small.create_collection("notes")
caught(MemoryLimitError, lambda: notes.put("big", {"text": "x" * (2 << 20)}))
assert len(notes) == 0
small.close()

manifest[-1] ^= 1
with open("errors/MANIFEST", "wb") as file:
    file.write(manifest)
error = caught(CorruptionError, lambda: velocity.open("errors"), "MANIFEST")
assert error.path.endswith("MANIFEST")
with open("a file", "w"):
    caught(OSError, lambda: velocity.open("a file/inside"))
