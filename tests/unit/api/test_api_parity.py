"""The database has every collection method, and velocity.aio has both, with equal signatures."""

import inspect
import pydoc
import re

import pytest

import velocity
import velocity.aio
from velocity import Collection, Transaction, VelocityDB
from velocity.py.api.signatures import method_signature


def methods(kind):
    names = (name for name in dir(kind) if not name.startswith("_"))
    return {name for name in names if callable(getattr(kind, name))}


def parameters(method):
    return list(inspect.signature(method).parameters)


COLLECTION, DATABASE, TRANSACTION = map(methods, (Collection, VelocityDB, Transaction))


def test_methods_are_discovered():
    assert {"get", "insert", "scan", "compare_and_swap"} <= COLLECTION
    assert {"batch", "transaction", "flush"} <= DATABASE


@pytest.mark.parametrize("name", sorted(COLLECTION))
def test_database_has_each_collection_method(name):
    assert parameters(getattr(VelocityDB, name))[:2] == ["self", "collection"]
    own = list(method_signature(getattr(Collection, name), first=("self",)).parameters)[1:]
    assert parameters(getattr(VelocityDB, name))[2:] == own


@pytest.mark.parametrize(
    ("kind", "mirror"),
    [
        (Collection, velocity.aio.AsyncCollection),
        (VelocityDB, velocity.aio.AsyncVelocityDB),
        (Transaction, velocity.aio.AsyncTransaction),
        (velocity.TypedCollection, velocity.aio.AsyncTypedCollection),
        (velocity.TypedTransaction, velocity.aio.AsyncTypedTransaction),
    ],
)
def test_asyncio_has_each_method(kind, mirror):
    for name in sorted(methods(kind) - {"memoize", "transaction", "in_transaction"}):
        method = getattr(mirror, name)
        is_async = inspect.iscoroutinefunction(method) or inspect.isasyncgenfunction(method)
        assert is_async or name in ("watch", "cursor", "aggregate_cursor", "lock", "snapshot"), name
        own = list(method_signature(getattr(kind, name), first=("self",)).parameters)
        assert parameters(method) == own, name
        assert method.__name__ == name


@pytest.mark.parametrize(
    ("kind", "typed"),
    [
        (Collection, velocity.TypedCollection),
        (velocity.aio.AsyncCollection, velocity.aio.AsyncTypedCollection),
    ],
)
def test_typed_collection_has_each_member(kind, typed):
    assert [name for name in dir(kind) if name[0] != "_" and not hasattr(typed, name)] == []
    for name in sorted(methods(kind)):
        expected = parameters(getattr(kind, name))
        if name in ("add", "insert", "put", "replace"):
            expected[expected.index("fields")] = "value"
        elif name in ("pop", "setdefault"):  # as in MutableMapping
            expected = ["self", "key", "default"]
        own = [each for each in parameters(getattr(typed, name)) if each != "exclude_unset"]
        assert own == expected, name
        assert not getattr(typed, name).__module__.startswith("collections"), name  # a mixin


def test_typed_transaction_has_each_document_method():
    others = {"commit", "rollback", "enqueue", "done"}
    assert TRANSACTION - others - methods(velocity.TypedTransaction) == set()


def test_help_shows_the_generated_methods():
    # Long signatures are broken over lines.
    text = re.sub(r"[\s|']", "", pydoc.render_doc(VelocityDB, renderer=pydoc.plaintext))
    assert "get(self,collection,id:str,default:Any=None,*,consistency:Level=None)" in text
    assert "compare_and_swap(self,collection" in text


def test_transaction_has_the_document_methods():
    assert {"get", "get_many", "insert", "add", "put", "update", "replace", "delete"} <= TRANSACTION
    for name in sorted(TRANSACTION - {"commit", "rollback", "enqueue", "done"}):
        assert parameters(getattr(Transaction, name))[:2] == ["self", "collection"], name
