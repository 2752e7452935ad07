"""Starts a server's crons and generators, and suspends those that cannot run.

A suspended one has the reason in its field `suspended`, and only retry_suspended reads it again.
The adapter's own calls ignore that field, because a program need not register its initiators.
"""

import re
from collections.abc import Callable, Iterator
from datetime import datetime
from functools import partial

from velocity._core.document import Document
from velocity._core.errors import QueryError, SchemaError
from velocity._core.loggers import child_logger
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.automation.cron_runs import due_crons
from velocity.py.colonyos.automation.crons import cron_of
from velocity.py.colonyos.automation.generator_runs import due_generators
from velocity.py.colonyos.blueprints.reconciliation import is_reconciliation
from velocity.py.colonyos.constants import ZERO_TIME
from velocity.py.colonyos.storage.store import now
from velocity.py.colonyos.storage.timers import Due, handle_each
from velocity.py.colonyos.types.graph import ProcessGraph

_log = child_logger("colonyos")

_KEY_ID = re.compile(r"[0-9a-fA-F]{64}")  # any other initiator has been set through the adapter


def cron_work(
    adapter: ColonyOSAdapter, moment: datetime, suspended: bool = False
) -> Due[ProcessGraph]:
    """Return the crons that are due. `suspended` includes the suspended ones."""

    def start(document: Document) -> Iterator[ProcessGraph]:
        cron = cron_of(document)
        if cron.nextrun == ZERO_TIME and cron.next_run(moment) == ZERO_TIME:
            raise QueryError("its expression matches no time within five years")
        yield from adapter._start_if_due(moment, document)

    due = due_crons(adapter._data, moment, suspended)
    return due, partial(_start_or_suspend, adapter, "cron", start)


def generator_work(adapter: ColonyOSAdapter, suspended: bool = False) -> Due[ProcessGraph]:
    moment = now()
    due, start = (
        due_generators(adapter._data, moment, suspended),
        partial(adapter._submit_due, moment),
    )
    return due, partial(_start_or_suspend, adapter, "generator", start)


def retry_suspended(adapter: ColonyOSAdapter, moment: datetime) -> None:
    """The others are left to their timers, which share the work fairly among colonies."""
    for due, handle in (cron_work(adapter, moment, True), generator_work(adapter, True)):
        handle_each([each for each in due if each.get("suspended")], handle)


def resolve_initiator(adapter: ColonyOSAdapter, kind: str, document: Document) -> str | None:
    """Return None if a cron or generator may run for its initiator, or else the reason.

    A removed executor still counts, as in ColonyOS, because silence is enough to remove one. A
    reconciliation cron serves all blueprints of its kind, so it passes to the colony's owner.
    """
    colony_name, id = document["colonyname"], document["initiatorid"]
    if (
        not _KEY_ID.fullmatch(id)
        or adapter.get_user_by_id(colony_name, id)
        or adapter.get_executor_by_id(id, colony_name=colony_name)
    ):
        return None
    if colony := adapter.get_colony_by_name(colony_name):
        if colony.colonyid == id:
            return None
        if kind == "cron" and is_reconciliation(adapter._data, cron_of(document)):
            owner = {"initiatorid": colony.colonyid, "initiatorname": ""}
            adapter._data.crons.update_where(_unchanged(document), owner)
            return None
    return f"its initiator {document['initiatorname']!r:.80} with id {id} is not in the colony"


def _start_or_suspend(
    adapter: ColonyOSAdapter,
    kind: str,
    start: Callable[[Document], Iterator[ProcessGraph]],
    document: Document,
) -> Iterator[ProcessGraph]:
    reason = resolve_initiator(adapter, kind, document)
    if reason is None:
        try:
            yield from start(document)
        except (SchemaError, QueryError) as error:
            reason = str(error)
    if reason == document.get("suspended"):
        return
    if adapter.db[f"{kind}s"].update_where(_unchanged(document), {"suspended": reason}):
        named = kind, document["name"], document["colonyname"]
        if reason:
            _log.warning("suspended %s %.80r of colony %.80r: %s", *named, reason)
        else:
            _log.info("resumed %s %.80r of colony %.80r", *named)


def _unchanged(document: Document) -> dict[str, str | None]:
    """Return a filter that fails if another writer has changed the initiator or the suspension."""
    return {
        "_id": document.id,
        **{each: document.get(each) for each in ("initiatorid", "suspended")},
    }
