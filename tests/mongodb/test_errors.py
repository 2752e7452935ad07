"""Errors have no documents, and the server's error codes mean what the backend assumes."""

import traceback

import pytest
from pymongo.errors import OperationFailure

import velocity
from support.mongodb import TIMEOUT, everything_in, new_database
from velocity import PermissionDeniedError, StorageError, VelocityError
from velocity.py.mongodb.client import errors

SECRET = "555-0100"
NUMBER = {"$toInt": "$phone"}


def raise_ours_in_the_handler(stored):
    try:
        stored.insert_one({"phone": SECRET})
    except OperationFailure:
        raise StorageError("failed") from None


FAILURES = {
    "duplicate key": lambda c: c.insert_one({"phone": SECRET}),
    "bulk write": lambda c: c.insert_many([{"phone": SECRET} for _ in range(500)], ordered=False),
    "validator": lambda c: c.insert_one({"age": SECRET}),
    "expression": lambda c: list(c.aggregate([{"$set": {"n": NUMBER}}])),
    "update pipeline": lambda c: c.find_one_and_update({}, [{"$set": {"n": NUMBER}}]),
    "update operator": lambda c: c.update_one({}, {"$set": {"phone.area": 1}}),
    "new root": lambda c: list(c.aggregate([{"$replaceWith": "$phone"}])),
    "index build": lambda c: c.create_index([("phone", "2dsphere")]),
    "encoding": lambda c: c.insert_one({"phone": {SECRET}}),
    "context": raise_ours_in_the_handler,
}


@pytest.fixture(scope="module")
def connection():
    with new_database() as url, velocity.connect(url, timeout=TIMEOUT) as db:
        connection = db._backend.connection
        stored = connection.database.create_collection("raw", validator={"age": None})
        stored.create_index("phone", unique=True)
        stored.insert_one({"phone": SECRET})
        yield connection


@pytest.mark.parametrize("name", FAILURES)
def test_nothing_in_an_error_quotes_a_document(connection, name):
    with pytest.raises(Exception) as unredacted:
        FAILURES[name](connection.collection("raw"))
    assert SECRET in everything_in(unredacted.value)
    with pytest.raises(VelocityError) as caught, connection.call(writes=True):
        FAILURES[name](connection.collection("raw"))
    error = caught.value
    printed = "".join(traceback.format_exception(error))
    assert SECRET not in f"{printed} {everything_in(error)} {vars(error.__context__)}"
    assert len(printed) < 20_000
    if name not in ("context", "encoding"):
        assert error.__cause__.code == unredacted.value.code


@pytest.mark.parametrize(
    "code, text, kind, shown",
    [
        (8000, "bad auth : authentication failed", PermissionDeniedError, "Check the user"),
        (8000, "user is not allowed to do action [insert]", PermissionDeniedError, "auth"),
        (8000, "CMD_NOT_ALLOWED: appendOplogNote", PermissionDeniedError, "auth"),
        (8000, "you are over your space quota", errors.RejectedError, "space quota"),
        (133, 'no host for { mode: "primary" } in shard1', velocity.UnavailableError, "shard1"),
        (202, f'timed out, cmd:{{ phone: "{SECRET}', velocity.UnavailableError, "timed out"),
    ],
)
def test_replies_that_a_local_server_does_not_send(connection, code, text, kind, shown):
    with pytest.raises(kind, match=shown) as caught, connection.call():
        raise OperationFailure(text, code, {"code": code, "errmsg": text})
    assert SECRET not in everything_in(caught.value)


def test_a_rollback_for_lack_of_cache_names_the_remedy():
    text = "insertRecord -31800: oldest pinned transaction ID rolled back for eviction"
    error = errors.translated(OperationFailure(text, 365, {"code": 365, "errmsg": text}), 1, False)
    assert "Write fewer documents" in str(error)
