"""Databases on clusters of three, for `--handles` that begin with a level, and what is refused there."""

from __future__ import annotations

import pytest

import velocity
from support.cluster.clusters import free_ports
from support.waiting import eventually
from velocity import ClusterConfig
from velocity.py.client.database import RemoteDatabase
from velocity.py.cluster.database import ClusterDatabase

LEVELS = ("strong", "quorum", "eventual")
CLIENT = "-client"  # behind a level: the database is a client of the node
TIMEOUT = 600  # seconds: three nodes share an interpreter, and many tests the machine
HANDLES = [*LEVELS, *(level + CLIENT for level in LEVELS)]


class Clustered(ClusterDatabase):
    """A node that takes the others with it when it closes. Collections have the level by default."""

    def __init__(self, config, directory, level):
        """directory: of the other nodes."""
        names = ("n1", "n2", "n3")
        addresses = dict(zip(names, (f"127.0.0.1:{port}" for port in free_ports(3)), strict=True))
        settings = vars(config) | {
            "default_consistency": level,
            "timeout": max(config.timeout, TIMEOUT),
        }

        def node(name, data_dir):
            peers = {other: address for other, address in addresses.items() if other != name}
            cluster = ClusterConfig(name, addresses[name], peers)
            return velocity.Config(**settings | {"data_dir": data_dir, "cluster": cluster})

        self._others = []
        super().__init__(node("n1", config.data_dir))
        try:
            for name in names[1:]:
                self._others.append(velocity.VelocityDB(node(name, f"{directory}/{name}")))
            eventually(self.cluster.leader)
        except BaseException:
            self.close()
            raise

    def close(self):
        super().close()
        while self._others:
            self._others.pop().close()


class Connected(RemoteDatabase):
    """A client of a node, which goes with it when it closes."""

    def __init__(self, node):
        self._opened = node
        remote = velocity.connect(node.config.cluster.listen, timeout=TIMEOUT)
        super().__init__(remote._pool, node.config.default)

    def close(self):
        super().close()
        self._opened.close()


def open_clustered(config, directory, handles):
    """The database that these handles stand for."""
    node = Clustered(config, directory, handles.removesuffix(CLIENT))
    return Connected(node) if handles.endswith(CLIENT) else node


STORES = {
    "store",
    "durable",
    "bounded",
    "persistent",
}  # the fixtures whose databases are such nodes

# Parts of a test's name, and why it is left out: on each level, and on some.
DIRECTORY = "is about a directory that one process has for itself"
CORE = "asks the core for what no program asks"
DISK = "a node whose disk fails stops"
LOCAL = "is about a local collection"
ONE = "is about one node; tests/cluster has the same of several"
LOGGED = "the log does it in one step, which nothing comes between"
OPEN = "a write that is interrupted while it waits for the log may take effect later"
PAGE = "a scan reads documents ahead, and those that expire meanwhile are given"
RECENT = "a node has the newest entries of the log in memory"
SEQUENCE = "stats().sequence is of the local collections"
SOONER = "a node notes each entry, so that compaction comes sooner"
NEVER = {
    "test_addresses.py": DIRECTORY,
    "test_backup_over_files.py": DIRECTORY,
    "test_consistency_levels.py": ONE,
    "test_locked.py": DIRECTORY,
    "test_many_collections.py": DIRECTORY,
    "test_moved_directories.py": DIRECTORY,
    "test_open_again.py": DIRECTORY,
    "test_open_close.py": DIRECTORY,
    "test_open_files.py": DIRECTORY,
    "test_owners_of_files.py": DIRECTORY,
    "test_ownership.py": DIRECTORY,
    "test_prepared_claims.py": "prepared claims are of the core, for the ColonyOS adapter",
    "test_read_only.py": DIRECTORY,
    "test_search_files.py": CORE,
    "test_space.py": DIRECTORY,
    "test_the_ids_are_built_again_after_a_failed_sync": DISK,
    "test_a_write_that_is_taken_back_brings_its_list_back": DISK,
    "test_what_is_deleted_while_the_builder_reads_the_disk_stays_deleted": CORE,
    "test_building_leaves_the_cache_as_it_is": DIRECTORY,
    "test_a_search_that_finds_no_room_for_its_index": DISK,
    "test_a_slow_open": "each part of a node says how long it took",
    "test_a_fork_is_refused": "a fork of a node is told that by its calls",
    "test_a_level_that_the_collection_has_not": LOCAL,
    "test_a_store_that_fails_changes_nothing": DISK,
    "test_evolve.py::test_reopening": CORE,
    "test_schemas.py::test_reopening": DIRECTORY,
    "test_verify_changes_nothing": DIRECTORY,
    "test_a_handler_may_read_the_watch_that_it_interrupts": CORE,
    "test_an_index_is_made_whole": OPEN,
    "test_an_index_is_dropped_whole": OPEN,
    "test_a_schema_comes_whole": OPEN,
    "test_what_expires_ahead_is_not_given": PAGE,
    "test_documents_give_their_memory_back": RECENT,
    "test_reads_and_writes_leave_nothing_behind": RECENT,
    "test_plans_are_kept_though_conditions_are_left": CORE,
    "test_a_plan_is_kept_for_each_shape": CORE,
    "test_filling_is_finished_when_opened_again": CORE,
    "test_a_request_means_the_same_on_collection_and_database": LOCAL,
    "test_disk_usage_is_what_the_files_take": DIRECTORY,
    "test_compaction_leaves_alone_what_a_watch_has_still_to_read": "disk_usage has the files of a node, too",
    "test_a_batch_has_one_sequence_and_may_be_large": SEQUENCE,
    "test_each_verb": SEQUENCE,
    "test_numbers_of_schemas_searches_and_comparisons": SEQUENCE,
    "test_a_sequence_that_the_log_has_not_reached": SEQUENCE,
    "test_an_event_that_the_log_has_not_reached": SEQUENCE,
    "test_compacted_away": SEQUENCE,
    "test_history_is_lost_when_all_was_dead": SEQUENCE,
    "test_over_many_segments_and_collections": SOONER,
    "test_a_batch_larger_than_a_window_goes_on_in_its_middle": SOONER,
    "test_a_second_interrupt_changes_nothing": "the first interrupt ends the wait, and the log goes on",
}
LOG = {
    "test_writers_who_never_stop_win_over_a_write_of_all": LOGGED,
    "test_index_building.py": LOGGED,
}
NOTES = "of what was deleted a note stays until all nodes have said that they have it"
UNSENT = "what other nodes have not got yet stays in the log, and a part of it is in memory"
SENT = "counts on which documents are in memory, and a node reads those that it sends to the others"
NOTED = {
    "test_what_was_deleted_takes_no_room": NOTES,
    "test_space_comes_back_by_itself": NOTES,
    "test_what_is_written_again_stays": SENT,
    "test_a_full_scan_does_not_flush_the_hot_set": SENT,
    "test_index_building.py": SENT,
    "test_queries_beside_writes.py": SENT,
    "test_compact_gives_space_back": UNSENT,
    "test_documents_are_no_python_objects": UNSENT,
    "test_memory_is_counted_and_given_back": "the log keeps an empty collection with the same indexes",
    "test_threads_claim_each_document_once_after_a_reopen": "find_one_and_update is refused",
}
LEFT_OUT = {"strong": LOG, "quorum": LOG, "eventual": NOTED}

# What a level refuses, as docs/cluster.md says: a test that asks for it ends there.
SCANS = "a transaction on replicated collections reads documents by id"
REFUSED = {
    "strong": (SCANS, "a message takes at most"),
    "quorum": (SCANS, "a message takes at most"),
    "eventual": (
        "compare_and_swap: collection",
        "find_one_and_delete: collection",
        "find_one_and_update: collection",
        "pop: collection",
        "popitem: collection",
        "transact: collection",
        "transaction: collection",
        "cannot be unique",
    ),
}


def refusal(handles, error):
    """Which of these it is."""
    return next(
        (each for each in REFUSED.get(handles.removesuffix(CLIENT), ()) if each in str(error)), None
    )


def mark_what_cannot_be(items, handles):
    """Leaves out what would run as ever, too."""
    level = handles.removesuffix(CLIENT)
    items[:] = [item for item in items if STORES & set(item.fixturenames)]
    for item in items:
        for part, reason in (NEVER | LEFT_OUT[level]).items():
            if part in item.nodeid:
                item.add_marker(pytest.mark.skip(reason=reason))
