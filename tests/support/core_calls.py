"""One call of each kind that a server's core executes. Each returns whether its result is right."""

from support.queues import HOUR

USERS = 300


def fill(db):
    """Store the data for the calls, and the receipt of a held job."""
    users = db.create_collection("users", {"fields": {"n": "int"}})
    users.create_index("n", unique=True)
    users.put_many((f"u{n}", {"n": n, "visits": 0}) for n in range(USERS))
    queue = db.queue("jobs")
    queue.put("held")
    receipt = queue.claim(lease=HOUR, renew=False).receipt
    queue.put("ready", id="ready")
    db.create_collection("receipts").put("held", {"receipt": receipt})
    with db.lock("leader"):
        pass


def prepare(db):
    """Make the server prepare the statements of the queries, without reading a document."""
    users, absent = db["users"], {"n": -1}
    for _ in range(2):
        users.find_one(absent)
        users.count(absent)
        users.find_one_and_update(absent, {"visits": 1})
        users.find_one_and_delete(absent)
    db.queue("jobs")
    db.lock("leader")


def held_job(db):
    return db.queue("jobs").job(db["receipts"]["held"]["receipt"])


def transact(db, write):
    with db.transaction() as tx:
        write(tx)
    return "new" in db["users"] or "u7" not in db["users"]


READS = {
    "get": lambda db: db["users"]["u1"]["n"] == 1,
    "missing": lambda db: db["users"].get("nobody") is None,
    "get_many": lambda db: all(db["users"].get_many([f"u{n}" for n in range(USERS)])),
    "find_one": lambda db: db["users"].find_one({"n": 2}).id == "u2",
    "count": lambda db: db["users"].count({"n": 2}) == 1,
}
WRITES = {
    "put": lambda db: db["users"].put("u3", {"n": 3}) == 2,
    "insert": lambda db: db["users"].insert("other", {"n": USERS + 1}) == 1,
    "edit": lambda db: db["users"].update("u8", {"$inc": {"visits": 1}}) == 2,
    "delete": lambda db: db["users"].delete("u4"),
    "claim": lambda db: db["users"].find_one_and_update({"n": 5}, {"visits": 1}).id == "u5",
    "remove": lambda db: db["users"].find_one_and_delete({"n": 6}).id == "u6",
    "validate": lambda db: transact(db, lambda tx: tx.put("users", "new", {"n": USERS})),
    "commit": lambda db: transact(db, lambda tx: tx.delete("users", "u7")),
    "put job": lambda db: db.queue("jobs").put("new", id="new") == "new",
    "put job twice": lambda db: db.queue("jobs").put("again", id="ready") is None,
    "claim job": lambda db: db.queue("jobs").claim(renew=False).body == "ready",
    "extend job": lambda db: held_job(db).extend(HOUR),
    "finish job": lambda db: held_job(db).done(),
    "lock": lambda db: db.lock("leader").acquire(0, renew=False),
}
