"""Statistics and health checks of a node, combined over its local and replicated engines."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from velocity._core.engine import CollectionBase, Engine
from velocity._core.errors import NotFoundError
from velocity.py.cluster.raft.members import is_internal
from velocity.py.records.results import Level, level_of

SUMMED = (
    "cache_hits", "cache_memory", "cache_misses", "column_memory", "compacted_bytes",
    "compactions", "disk_usage", "expired", "garbage_bytes", "hot_set_loading", "index_memory",
    "indexes_building", "live_bytes", "lock_free_commits", "locked_commits", "memory_overhead",
    "memory_usage", "name_memory", "record_memory", "segments", "snapshot_disk",
    "snapshot_documents", "snapshot_memory", "snapshots", "snapshots_revoked", "table_memory",
    "writes",
)  # fmt: skip


def merged_stats(local: Engine, replicated: Iterable[Engine]) -> dict[str, Any]:
    """Combine Engine.stats of all engines, without counting internal collections or documents."""
    counters, names = dict(local.stats()), set()
    for engine in replicated:
        extra = engine.stats()
        for name in SUMMED:
            counters[name] = counters.get(name, 0) + extra.get(name, 0)
        counters["index_progress"] = min(counters["index_progress"], extra["index_progress"])
        counters["snapshot_age"] = max(counters["snapshot_age"], extra["snapshot_age"])
        # The engine's own total includes internal documents, which change in the background.
        for name in engine.list_collections():
            if not is_internal(name):
                with suppress(NotFoundError):  # dropped concurrently
                    counters["documents"] += len(CollectionBase(engine, name))
                    names.add(name)
    counters["collections"] += len(names)
    written = counters["garbage_bytes"] + counters["live_bytes"]
    counters["garbage_ratio"] = counters["garbage_bytes"] / written if written else 0.0
    return counters


def merged_checks(
    local: Engine, replicated: Iterable[Engine], extra: Mapping[str, str]
) -> dict[str, str]:
    """Combine the health checks of all engines. A failure in any engine fails the check."""
    checks = dict(local.health())
    for name, text in (check for engine in replicated for check in engine.health().items()):
        if level_of(text) is not Level.OK or name not in checks:
            checks[name] = text
    checks.update(extra)
    return checks
