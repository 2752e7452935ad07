"""import_site: copies a site into a new data directory, and compares the counts.

The directory is built as a restore builds it, so it becomes a database only once it is complete.
"""

import os
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass
from typing import Any

from velocity._core.errors import (
    ConfigError,
    DuplicateKeyError,
    QueryError,
    SchemaError,
    VelocityError,
)
from velocity.py.backup.restore import install, new_directory
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.admin.loading import BATCH
from velocity.py.colonyos.importing import tables
from velocity.py.colonyos.importing.source import Source
from velocity.py.colonyos.importing.tables import Table
from velocity.py.colonyos.processes.transitions import STATE_NAMES
from velocity.py.colonyos.storage.collections import SITE_LEVELS
from velocity.py.config.settings import Config

PROBLEMS_MAX = 20  # invalid rows, after which the import stops
_INVALID = (SchemaError, QueryError, DuplicateKeyError)

Progress = Callable[[str, int, int], object]  # the kind, and its rows so far and in total


class SiteError(VelocityError):
    """The site could not be imported completely. `problems` has one sentence for each cause."""

    def __init__(self, message: str, problems: list[str]) -> None:
        super().__init__(message)
        self.problems = problems


@dataclass
class Report:
    """The result of an import.

    Attributes:
        counts: The number of objects of each kind.
        processes: The number of processes in each state.
        server_id: The server's id, or None if the site has none.
        warnings: Sentences about data that is or may be missing.
    """

    counts: dict[str, int]
    processes: dict[str, int]
    server_id: str | None
    warnings: list[str]


def import_site(source: Source, directory: str, live: bool, progress: Progress) -> Report:
    """Import a site. After an error the directory is as it was.

    Args:
        source: The site.
        directory: The data directory, which must be empty or not exist.
        live: Whether to import while a Go server is using the database.
        progress: Called at the start of each table and after each batch.

    Raises:
        BackupError: If the directory is not empty.
        ConfigError: If a Go server is using the database.
        SiteError: If a row is invalid, or the counts differ.
    """
    _check_idle(source, live)
    states = source.count_by_state(tables.PROCESSES)
    report = Report(
        {table.collection: source.count(table) for table in source.tables},
        {name.lower(): states.get(state, 0) for state, name in enumerate(STATE_NAMES)},
        _server_id(source),
        list(source.differences()),
    )
    if report.server_id is None:
        report.warnings.append("the site has no server id, so the server sets one when it starts")

    def build(path: str) -> None:
        config = Config(path, storage_mode="hybrid")
        with ColonyOSAdapter(config, consistency=SITE_LEVELS) as adapter:
            _copy(source, adapter, report, progress)
        with ColonyOSAdapter(config, consistency=SITE_LEVELS) as adapter:
            compare_counts(report, adapter)
        report.warnings += _check_idle(source, live)

    target = os.path.abspath(directory)
    with new_directory(target):
        install(target, uuid.uuid4().bytes, build)
    return report


def _check_idle(source: Source, live: bool) -> list[str]:
    """Raise ConfigError if a Go server is running, unless `live` is set. Return the warnings."""
    using, hidden = source.other_clients()
    if using and not live:
        raise ConfigError(
            "a ColonyOS server appears to be using the database, and its later changes would be "
            "lost. Stop it, or pass --live for a trial run"
        )
    if using or hidden:
        return ["other clients are connected. Their changes since the start are not imported"]
    return []


def _server_id(source: Source) -> str | None:
    ids = source.server_ids()
    if len(ids) > 1:
        problems = [f"{source.prefix}{tables.SERVER}: server_id {each!r:.80}" for each in ids]
        raise SiteError(
            f"the site must have one server id, got {len(ids)}. Delete the others in PostgreSQL",
            problems[:PROBLEMS_MAX],
        )
    return ids[0] if ids else None


def _copy(source: Source, adapter: ColonyOSAdapter, report: Report, progress: Progress) -> None:
    problems: list[str] = []
    for table in source.tables:
        done, total = 0, report.counts[table.collection]
        progress(table.collection, done, total)
        with closing(source.rows(table, BATCH)) as batches:
            for rows in batches:
                problems += [source.prefix + each for each in _load(adapter, table, rows)]
                if len(problems) >= PROBLEMS_MAX:
                    raise _invalid_rows(problems)
                done += len(rows)
                progress(table.collection, done, total)
    if problems:
        raise _invalid_rows(problems)
    adapter.load((), last_sequencenr=source.last_file_number())
    if report.server_id is not None:
        adapter.set_server_id("", report.server_id)
    adapter.db.flush()


def _load(adapter: ColonyOSAdapter, table: Table, rows: list[Any]) -> Iterator[str]:
    """Store one batch, and describe each row that cannot be stored."""
    try:
        adapter.load(map(table.convert, rows))
    except _INVALID as error:
        if len(rows) == 1:
            key = ", ".join(f"{name} {getattr(rows[0], name)!r:.200}" for name in table.key.split())
            yield f"{table.name}: {key}: {error}"
            return
        for row in rows:  # the batch was atomic
            yield from _load(adapter, table, [row])


def _invalid_rows(problems: list[str]) -> SiteError:
    more = f" (the first {PROBLEMS_MAX} are listed)" if len(problems) >= PROBLEMS_MAX else ""
    return SiteError(
        f"some rows are invalid{more}. Correct or delete them in PostgreSQL",
        problems[:PROBLEMS_MAX],
    )


def compare_counts(report: Report, adapter: ColonyOSAdapter) -> None:
    """Raise SiteError unless the database has the report's counts."""
    db = adapter.db
    pairs = [(kind, count, len(db[kind])) for kind, count in report.counts.items()]
    for state, (name, count) in enumerate(report.processes.items()):
        pairs.append((f"{name} processes", count, db["processes"].count({"state": state})))
    problems = [
        f"{what}: {expected:,} in PostgreSQL, {found:,} imported"
        for what, expected, found in pairs
        if expected != found
    ]
    if problems:
        raise SiteError("the counts differ", problems)
