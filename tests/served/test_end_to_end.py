"""A served database, from the first connection to the last."""

from dataclasses import dataclass

import pytest

import velocity
from velocity._core import errors
from velocity.py.wire.errors import error_data, error_of
from velocity.py.wire.values import decoded, encoded


def test_documents_round_trip(served):
    address, db = served
    with velocity.connect(address) as remote:
        users = remote.create_collection("users")
        assert users.put("a", {"n": 1, "deep": [{"$x": b"y"}]}) == 1
        assert db["users"]["a"].fields == {"n": 1, "deep": [{"$x": b"y"}]}
        assert users.get("a") == db["users"].get("a")
        assert users.get("a").modified == db["users"].get("a").modified
        assert users.get("b") is None
        assert [each.id for each in users.find({"n": {"$gte": 1}})] == ["a"]


@dataclass
class User:
    name: str


def test_typed_collections_and_memoize_work_on_a_client(served):
    address, db = served
    with velocity.connect(address) as remote:
        remote.create_collection("users")
        users = remote.collection("users", type=User)
        users["a"] = User("Anna")
        assert (
            users["a"]
            == users.find_one({"name": "Anna"})
            == db.collection("users", type=User)["a"]
            == User("Anna")
        )
        double = remote.memoize(collection="doubles")(lambda n: 2 * n)
        assert [double(2), double(2)] == [4, 4] and double.cache_info()[:2] == (1, 1)


def test_client_errors_match_embedded_errors(served):
    address, db = served
    db.create_collection("users").put("a", {})
    with velocity.connect(address) as remote:
        for call in (
            lambda it: it["users"].insert("a", {}),
            lambda it: it["users"].put("b", {"x": [{1}]}),
        ):
            with pytest.raises(velocity.VelocityError) as here:
                call(db)
            with pytest.raises(type(here.value)) as there:
                call(remote)
            assert str(there.value) == str(here.value)


@pytest.mark.parametrize(
    "kind",
    [each for each in vars(errors).values() if type(each) is type and issubclass(each, Exception)],
    ids=lambda kind: kind.__name__,
)
def test_each_error_type_round_trips(kind):
    error = kind("what is wrong")
    there = error_of(decoded(encoded(error_data(error))))
    assert (type(there), str(there), there.args, attributes_of(there)) == (
        kind,
        str(error),
        error.args,
        attributes_of(error),
    )


def attributes_of(error):
    names = {*vars(error), *velocity.VelocityError.__annotations__}
    return {name: getattr(error, name, None) for name in names}


def test_watch_is_closed_with_its_client(served):
    address, db = served
    db.create_collection("users")
    with velocity.connect(address) as remote:
        watch = remote["users"].watch()
    with pytest.raises(velocity.DatabaseClosedError):
        watch.next(60)


def test_connect_without_a_server_suggests_starting_one(tmp_path):
    with pytest.raises(
        velocity.UnavailableError, match="socket file not found.*velocity serve"
    ) as refused:
        velocity.connect(f"unix:{tmp_path}/none.sock", timeout=0)
    assert refused.value.outcome == "not-applied"


@pytest.mark.parametrize("address", ["", "localhost", "localhost:http", "::1:80", "unix:", 5])
def test_invalid_address_is_rejected(address):
    with pytest.raises(velocity.ConfigError, match="address"):
        velocity.connect(address)


def test_too_deeply_nested_value_is_rejected_not_truncated(served):
    address, db = served
    endless = {}
    endless["a"] = [endless, endless]
    deep = {}
    for _ in range(400):
        deep = {"a": deep}
    with velocity.connect(address) as remote:
        users = remote.create_collection("users")
        for value in (endless, deep):
            with pytest.raises(velocity.SchemaError):
                users.put("a", value)
            with pytest.raises(velocity.SchemaError, match="deep"):
                remote.batch([velocity.BatchOperation("put", "users", "a", value)])
            with pytest.raises(velocity.VelocityError):
                users.find({"a": value})
        assert len(users) == 0
