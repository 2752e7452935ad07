"""The server id, drop, and the no-op lock methods."""

import pytest

from support.colonyos.one_step import changes_of_one_step
from support.colonyos.records import fill_colony
from support.threads import run_threads
from velocity import DuplicateKeyError, NotFoundError, SchemaError
from velocity.py.colonyos import Colony, File, User
from velocity.py.colonyos.storage.collections import LAYOUTS


def test_get_server_id_raises_if_unset(adapter):
    with pytest.raises(NotFoundError, match="server id"):
        adapter.get_server_id()


def test_the_first_server_id_is_set_once(adapter):
    adapter.set_server_id("", "first")
    assert adapter.get_server_id() == "first"
    with pytest.raises(DuplicateKeyError, match="already exists"):
        adapter.set_server_id("", "second")
    assert adapter.get_server_id() == "first"


def test_replacing_server_id_requires_the_old_id(adapter):
    adapter.set_server_id("unknown", "new")
    with pytest.raises(NotFoundError):
        adapter.get_server_id()
    adapter.set_server_id("", "first")
    adapter.set_server_id("another", "new")
    assert adapter.get_server_id() == "first"
    adapter.set_server_id("first", "new")
    assert adapter.get_server_id() == "new"


def test_concurrent_initial_server_ids_have_one_winner(adapter):
    def attempt(number):
        try:
            adapter.set_server_id("", str(number))
            return True
        except DuplicateKeyError:
            return False

    won = run_threads(attempt, 8)
    assert won.count(True) == 1
    assert adapter.get_server_id() == str(won.index(True))


@pytest.mark.parametrize("bad", [None, 5, b"id", "\ud800"], ids=repr)
def test_server_id_must_be_a_string(adapter, bad):
    adapter.set_server_id("", "first")
    for ids in [(bad, "new"), ("first", bad), ("", bad)]:
        with pytest.raises(SchemaError):
            adapter.set_server_id(*ids)
    assert adapter.get_server_id() == "first"


def test_drop_leaves_database_empty_and_usable(adapter):
    adapter.set_server_id("", "first")
    adapter.add_colony(Colony(name="c"))
    adapter.add_user(User(name="u", colonyname="c"))
    adapter.drop()
    assert [name for name in LAYOUTS if name != "security" and len(adapter._data.db[name])] == []
    assert adapter.get_colonies() == adapter.get_users() == []
    with pytest.raises(NotFoundError):
        adapter.get_server_id()
    adapter.set_server_id("", "second")
    adapter.add_colony(Colony(name="c"))
    adapter.add_user(User(name="u", colonyname="c"))
    assert adapter.count_colonies() == adapter.count_users() == 1


def test_drop_is_one_transaction(adapter):
    adapter.set_server_id("", "first")
    fill_colony(adapter, "c", each=5)
    changed = changes_of_one_step(adapter, adapter.drop)
    assert set(changed) == set(LAYOUTS)
    assert changed["security"] == {"server"}


def test_drop_does_not_reuse_sequence_numbers(adapter):
    adapter.add_file(File(colonyname="c", label="/a", name="f"))
    (before,) = adapter.get_file_by_name("c", "/a", "f")
    adapter.drop()
    adapter.add_file(File(colonyname="c", label="/a", name="f"))
    (after,) = adapter.get_file_by_name("c", "/a", "f")
    assert after.sequencenr > before.sequencenr


def test_lock_and_unlock_do_nothing_and_is_enabled_is_true(adapter):
    assert adapter.is_enabled() is True
    assert adapter.lock(1000) is None
    assert adapter.unlock() is None
    adapter.unlock()  # allowed without a lock
    adapter.lock(0)
    adapter.lock(0)  # does not block
