"""Where a backend's design or a cold cache changes what a case declares."""

from dataclasses import replace

from support.backends import MONGODB, Backend
from support.growth.case import Case
from support.growth.cases import CASES
from support.growth.cases.collection import PAGES
from support.growth.counts import CONSTANT, LARGE, LINEAR, SCAN, STREAM, Counts

# Only the large database evicts parts of its tables, which takes a buffer.
EVICTION = {"memory": 640 << 10}
# Any caller may drive Raft, and heartbeats use the clients' port. This is half a call per document.
RAFT = {"python_calls": LARGE // 2, "memory": 1 << 20, "wire_bytes": 64 << 10}
# Nodes and MongoDB stage a backup in a temporary database, whose write buffer exceeds both sizes.
BACKUPS = "backup", "read_backup"
# MongoDB's indexes store no counts, so an exact count reads every entry.
COUNTING = "__len__", "count many", "count all", "Transaction.count all", "Queue.counts", "metrics"
BULK_WRITES = "update_where many", "Queue.purge"
# A new validator on MongoDB requires a search for the documents that it would reject.
SEALING = "drop_index", "rename_collection"
# MongoDB limits a transaction, so `clear` takes a step for each 20,000 documents.
TWO_STEPS = {"wire_bytes": 24 << 10, "round_trips": 24, "python_calls": LARGE // 2}

PACKAGES = {
    "column": ["numpy"],
    "metrics": ["prometheus_client"],
    "put_arrow": ["pyarrow"],
    "search": ["tantivy"],
    "to_arrow": ["numpy", "pyarrow"],
    "to_pandas": ["pandas", "pyarrow"],
}


def packages_of(name: str) -> list[str]:
    """Return the optional packages that a case imports."""
    return PACKAGES.get(name.partition(" ")[0], [])


def is_cluster(backend: Backend) -> bool:
    return backend.has_engine and "single_node" in backend.lacks


def widened(case: Case, bounds: Counts) -> Case:
    wider = {name: max(bound, case.bounds.get(name, 0)) for name, bound in bounds.items()}
    return replace(case, bounds={**case.bounds, **wider})


def on_mongodb(name: str) -> Case:
    """Unless the result is large, only the work of the shards may grow."""
    case = CASES[name]
    if name == "aggregate $sample":
        return replace(case, linear=CONSTANT, bounds={})
    if name == "clear":
        return replace(case, linear=SCAN, bounds=TWO_STEPS)
    if name in (*COUNTING, *BULK_WRITES, *SEALING):
        return replace(case, linear=SCAN, bounds={})
    if "wire_bytes" in case.linear:
        return case
    return replace(case, linear=case.linear & SCAN, bounds={})


def expected_on(backend: Backend, cold: bool, name: str) -> Case:
    case = CASES[name]
    if (is_cluster(backend) or backend.name in MONGODB) and name in BACKUPS:
        return replace(case, linear=LINEAR)
    if backend.name in MONGODB:
        return on_mongodb(name)
    if backend.has_engine:
        return widened(case, RAFT if is_cluster(backend) else EVICTION if cold else {})
    if case.indexed or case.linear >= SCAN:
        # A StorageBackend has no indexes, and Python evaluates its queries.
        linear = LINEAR if name.startswith("cursor sorted") else case.linear | STREAM
        return replace(case, linear=linear, bounds=PAGES)
    return case
