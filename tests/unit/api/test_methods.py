"""The method table agrees with the handles, and with what released clients send and accept."""

import dataclasses
import inspect
import subprocess
import sys

import pytest

import velocity
from support.waiting import DEADLINE
from velocity import BatchOperation, Collection, QueryError, VelocityDB
from velocity._core.usage import PymongoRemedies
from velocity.py.api.methods import METHODS, WIRE_METHODS, Access, Target
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.rpc.dispatch import parse
from velocity.py.rpc.session import HANDLERS
from velocity.py.wire.values import decoded, encoded

HANDLES = {Target.DATABASE: VelocityDB, Target.COLLECTION: Collection}

# Clients send these, and Raft logs contain them.
RELEASED_CALLS = {
    Target.COLLECTION: """
        __contains__ __delitem__ __getitem__ __len__ __setitem__ add aggregate change_count clear
        compare_and_swap consistency count create_index delete delete_many delete_where distinct
        drop_index evolve explain find find_one find_one_and_delete find_one_and_update get get_many
        indexes insert insert_many level migrate_types pop popitem put put_arrow put_many replace
        schema search setdefault shard update update_where _backfill _begin_scan _changes
        _first_match _fitted _load _open_cursor _page _queue_apply _queue_enable _queue_put
        _queue_take _queue_time _queue_wait _read_cursor""",
    Target.DATABASE: """
        batch calls compact drop_collection flush health list_collections owner query refresh
        rename_collection slow_queries stats transact _apply _backup _begin_backup _close_snapshot
        _cluster _collection _config _create_collection _expire _open_snapshot _revalidate""",
}


def public(kind):
    return {name for name in dir(kind) if name[0] != "_" and name not in vars(PymongoRemedies)}


def listed(target):
    return {name for name, each in METHODS.items() if each.target is target and not each.internal}


def test_the_table_lists_exactly_the_public_methods():
    special = {name for name in METHODS if name.startswith("__")}
    assert listed(Target.COLLECTION) == public(Collection) | special
    assert listed(Target.DATABASE) == public(VelocityDB) - public(Collection)
    assert public(EmbeddedCollection) == public(Collection)


@pytest.mark.parametrize("name", METHODS)
def test_a_row_describes_its_method(name):
    method = METHODS[name]
    if method.internal:
        assert name in HANDLERS
        return
    attribute = inspect.getattr_static(HANDLES[method.target], name)
    assert isinstance(attribute, property) == method.is_property
    assert name.startswith("__") or inspect.getdoc(getattr(HANDLES[method.target], name))
    assert method.wire is not None or not method.push_down
    # These write through other methods.
    indirect = "import_file", "memoize", "__setitem__", "queue", "lock", "run_transaction"
    refused = method.access is Access.WRITE and name not in indirect
    if name == "transaction":  # it calls `_intercept` itself, unless the core begins it
        assert "_intercept" in attribute.__code__.co_names
    elif (refused or method.push_down or method.traced or method.atomic) and "item__" not in name:
        assert hasattr(attribute, "__wrapped__"), "the method must be marked @intercepted"


@pytest.mark.parametrize("target", Target)
def test_the_protocol_has_exactly_the_released_calls(target):
    """A new wire name is a change of the protocol, which is made here on purpose."""
    served = {wire for wire, method in WIRE_METHODS.items() if method.target is target}
    assert served == set(RELEASED_CALLS[target].split())


@pytest.mark.parametrize(
    "call",
    [
        {"method": "close"},
        {"method": "commit"},
        {"method": "_merge"},
        {"method": "__init__"},
        {"method": "put"},
        {"method": "column", "collection": ["c", 1]},
        {"method": "flush", "collection": ["c", 1]},
    ],
    ids=lambda call: call["method"],
)
def test_no_other_call_is_accepted(call):
    with pytest.raises(QueryError, match="does not support the method"):
        parse(call)


def test_the_error_of_a_member_is_sent_as_trouble():
    sent = {"node_id": "n1", "address": "n1:7101", "state": "dead", "role": "voter", "metadata": {}}
    member = velocity.Member._from_wire(sent | {"trouble": "refused"})
    assert member.error == "refused"
    assert member._to_wire() == sent | {"trouble": "refused", "protocol": None}


def with_another_field(record):
    """The message of a later release, in which the last field of a record has another name."""
    last = dataclasses.fields(record)[-1].name.encode()
    message = encoded({"value": record})
    assert message.count(last) == 1
    return message.replace(last, b"z" * len(last))


def test_a_client_ignores_an_unknown_field_of_a_result():
    stats = decoded(with_another_field(velocity.Stats(documents=3, lag=1.5)))["value"]
    assert stats == velocity.Stats(documents=3)


def test_a_server_rejects_an_unknown_field_of_an_argument():
    with pytest.raises(ValueError, match="malformed"):
        decoded(with_another_field(BatchOperation("delete", "c", "a")))


def test_frequent_calls_of_an_embedded_collection_run_in_the_core():
    hot = "get put insert replace update delete compare_and_swap count find find_one_and_update"
    for name in hot.split():
        assert getattr(EmbeddedCollection, name).__objclass__.__module__ == "velocity._core.engine"


def test_sharing_and_tracing_change_no_other_handle(tmp_path):
    pytest.importorskip("opentelemetry.trace")
    program = """
import sys, velocity
users = velocity.open().create_collection("users")
def methods():
    return {
        (kind, name): value
        for kind in (*type(users).__mro__, velocity.VelocityDB)
        for name, value in vars(kind).items()
        if not name.startswith("__annotat")  # Python adds these when they are first read
    }
before = methods()
velocity.open(sys.argv[1], share=True, tracing=True).create_collection("shared")
assert methods() == before
"""
    subprocess.run([sys.executable, "-c", program, tmp_path], check=True, timeout=DEADLINE)
