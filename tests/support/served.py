"""Databases that are used through a server or shared, for `--handles`, and what cannot hold there."""

from __future__ import annotations

import tempfile
import weakref

import pytest

import velocity
from velocity.py.client.collection import RemoteCollection
from velocity.py.client.database import RemoteDatabase
from velocity.py.cluster.replicated import ReplicatedCollection
from velocity.py.server.session import handle_of
from velocity.py.shared.guest import SharedDatabase

# Parts of a test's name, and why it is left out.
CORE = "asks the core for what no program asks"
OWNER = "is about the process that owns the directory"
PAGE = "a page of a scan is as it was when it came, but for what the thread itself writes"
NOT_SERVED = {
    "test_prepared_claims": "prepared claims are of the core, for the ColonyOS adapter",
    "test_a_plan_is_kept_for_each_shape": CORE,
    "test_evolve.py::test_reopening": CORE,
    "test_filling_is_finished_when_opened_again": CORE,
    "test_search_files": CORE,
    "test_the_parts_of_memory_are_counted_once": CORE,
    "test_indexes.py": CORE,
    "test_all_modes_with_documents_on_disk": CORE,
    "test_writers_who_never_stop_win_over_a_write_of_all": "an argument runs code of the program",
    "test_what_expires_ahead_is_not_given": PAGE,
    "test_nothing_older_than_the_call_beside_a_writer": PAGE,
    "test_an_idle_database_has_one_thread": OWNER,
    "test_a_database_that_is_dropped_without_close": OWNER,
    "test_index_building.py::test_the_database_is_closed": "a server finishes the calls that have begun before it closes",
    "test_a_directory_is_known_by_itself_not_by_its_path": "opens it again without share=True",
    "test_a_second_interrupt_changes_nothing": "an interrupt ends the client's wait, and the server goes on",
    "fork_is_refused": "a fork of a client has connections of its own",
    "test_a_fork_is_not_an_owner": "a fork of a client has connections of its own",
    "test_a_grandchild_is_told_of_the_owner": "a fork of a client has connections of its own",
    "test_a_handler_may_read_the_watch_that_it_interrupts": CORE,
}


# A connection may be dropped with the error that ended a call. Python closes it, and warns.
DROPPED_SOCKETS = pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")


def mark_what_cannot_be(items):
    for item in items:
        item.add_marker(DROPPED_SOCKETS)
        for part, reason in NOT_SERVED.items():
            if part in item.nodeid:
                item.add_marker(pytest.mark.skip(reason=reason))


def end_serving(server, opened, directory):
    server.close()
    opened.close()
    directory.cleanup()


class Served(RemoteDatabase):
    """A handle of a served database that takes its server with it when it closes or is forgotten."""

    def __init__(self, db):
        self._directory = tempfile.TemporaryDirectory()
        address = f"unix:{self._directory.name}/s"
        self._server = velocity.serve(db, address)
        self._opened = db
        remote = velocity.connect(address, default=db.config.default)
        super().__init__(remote._pool, db.config.default)
        self._end = weakref.finalize(self, end_serving, self._server, db, self._directory)
        self._end.atexit = False

    def close(self):
        super().close()
        self._end()


class Shared(SharedDatabase):
    """A handle as processes have it that do not own the directory. The owner is this process."""

    def __init__(self, db):
        self._opened = db
        super().__init__(db.config)

    def close(self):
        super().close()
        self._opened.close()


def opened(collection):
    """The collection where its database is open, for what only the core can tell."""
    if isinstance(collection, ReplicatedCollection):
        collection._node.read_barrier(60)
        return handle_of(collection._node.replica.db, collection.name, collection._number)
    if isinstance(collection, RemoteCollection):
        return opened(collection._db._opened[collection.name])
    return collection


HANDLES = {"served": Served, "shared": Shared}
