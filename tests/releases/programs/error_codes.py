"""Error codes and attributes: embedded, on a client and after pickling.

An error that has the default code of its type may get a more specific one.
"""

import pickle

import velocity
from velocity import BatchOperation


def error_of(call, *arguments, **settings):
    try:
        call(*arguments, **settings)
    except velocity.VelocityError as error:
        copy = pickle.loads(pickle.dumps(error))
        assert (type(copy), copy.code, copy.position, copy.suggestions) == (
            type(error),
            error.code,
            error.position,
            error.suggestions,
        )
        assert (
            isinstance(error.code, str)
            and isinstance(error.problem, str)
            and isinstance(error.remedy, str | None)
        )
        return error
    raise AssertionError(f"{call} has not failed")


def use(db):
    users = db.create_collection("users")
    users.put("ada", {})
    missing = error_of(db.collection, "user")
    assert (
        missing.code == "collection_not_found"
        and "users" in missing.suggestions
        and missing.position is None
    )
    assert error_of(db.create_collection, "users").code == "collection_exists"
    assert error_of(users.update, "bob", {"n": 1}).code == "document_not_found"
    assert error_of(users.drop_index, "n_1").code == "index_not_found"
    assert error_of(users.update, "ada", {"$set": {"_id": "bob"}}).code == "id_mismatch"
    assert "$gt" in error_of(users.find, {"age": {"$gtt": 30}}).suggestions
    exists = error_of(
        db.batch,
        [BatchOperation("put", "users", "bob", {}), BatchOperation("insert", "users", "ada", {})],
    )
    assert (exists.code, exists.position) == ("document_exists", 1)
    assert error_of(lambda: db.cluster.members()).code == "not_a_cluster"
    queue = db.queue("jobs", lease=600)
    queue.put(1)
    job = queue.claim(renew=False)
    assert (
        queue.job(job.receipt).done()
        and error_of(db.run_transaction, lambda tx: tx.done(job)).code == "lease_lost"
    )
    db.drop_collection("users")
    assert error_of(users.get, "ada").code == "collection_dropped"


with (
    velocity.open() as db,
    velocity.serve(db, "127.0.0.1:0") as server,
    velocity.connect(*server.addresses, timeout=60) as client,
):
    use(db)
    use(client)
assert error_of(db.list_collections).code == "closed"
assert error_of(velocity.open, "nothing", read_only=True).code == "database_not_found"
assert error_of(velocity.connect, "unix:nothing.sock", timeout=0.1).code == "cannot_connect"
