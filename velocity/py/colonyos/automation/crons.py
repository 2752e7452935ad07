"""The storage of crons, which are scheduled workflows. cron_runs.py starts them."""

from datetime import datetime
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.storage.documents import (
    all_where,
    by_id,
    count_where,
    first_where,
    insert_large_once,
    remove_where,
)
from velocity.py.colonyos.storage.records import StoredForm
from velocity.py.colonyos.storage.removals import (
    remove_matching,
)
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_texts,
    checked,
    checked_count,
    id_or_new,
)
from velocity.py.colonyos.types.automation import Cron

_STORED = StoredForm(Cron, "cronid", "checkerperiod")


class Crons(Store):
    """Crons, unique by id and by name in their colony."""

    def add_cron(self, cron: Cron) -> None:
        """Add a cron. If several callers add the same name concurrently, one succeeds.

        Args:
            cron: The cron. An empty `cronid` is replaced with a new id.

        Raises:
            DuplicateKeyError: If the id, or the name in the colony, already exists.
        """
        data = self._data
        id, fields = cron_document(data, cron)
        what = f"a cron named {cron.name!r} in colony {cron.colonyname!r} or with id {id!r}"
        insert_large_once(self, "crons", id, fields, what)
        cron.cronid = id

    def update_cron(
        self, cron_id: str, next_run: datetime, last_run: datetime, last_process_graph_id: str
    ) -> None:
        """Set a cron's `nextrun`, `lastrun` and `prevprocessgraphid`.

        Args:
            cron_id: The cron's id.
            next_run: The time of the next run.
            last_run: The time of the last run.
            last_process_graph_id: The id of the graph that the last run submitted.
        """
        data = self._data
        check_texts(cron_id=cron_id, last_process_graph_id=last_process_graph_id)
        run = {
            "nextrun": checked(next_run, datetime, "next_run"),
            "lastrun": checked(last_run, datetime, "last_run"),
            "prevprocessgraphid": last_process_graph_id,
        }
        data.crons.update_where({"_id": cron_id}, run)

    def get_cron_by_id(self, cron_id: str) -> Cron | None:
        """Return the cron with this id, or None.

        Args:
            cron_id: The cron's id.
        """
        found = by_id(self._data.crons, cron_id)
        return None if found is None else cron_of(found)

    def get_cron_by_name(self, colony_name: str, cron_name: str) -> Cron | None:
        """Return the colony's cron with this name, or None.

        Args:
            colony_name: The colony's name.
            cron_name: The cron's name.
        """
        found = first_where(self._data.crons, {"colonyname": colony_name, "name": cron_name})
        return None if found is None else cron_of(found)

    def find_crons_by_colony_name(self, colony_name: str, count: int) -> list[Cron]:
        """Return a colony's first `count` crons.

        Args:
            colony_name: The colony's name.
            count: The maximum number of results.
        """
        return _crons(self._data, colony_name, checked_count(count))

    def get_crons(self, colony_name: str) -> list[Cron]:
        """Return a colony's crons.

        Args:
            colony_name: The colony's name.
        """
        return _crons(self._data, colony_name, None)

    def find_all_crons(self) -> list[Cron]:
        """Return the crons of all colonies."""
        return [cron_of(each) for each in self._data.crons.find({}, sort="sequence")]

    def count_crons_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's crons.

        Args:
            colony_name: The colony's name.
        """
        return count_where(self._data.crons, {"colonyname": colony_name})

    def remove_cron_by_id(self, cron_id: str) -> None:
        """Remove a cron. Workflows that it started continue.

        Args:
            cron_id: The cron's id.
        """
        remove_where(self._data.crons, {"_id": cron_id})

    def remove_cron_by_name(self, colony_name: str, cron_name: str) -> None:
        """Remove the colony's cron with this name. Workflows that it started continue.

        Args:
            colony_name: The colony's name.
            cron_name: The cron's name.
        """
        remove_where(self._data.crons, {"colonyname": colony_name, "name": cron_name})

    def remove_all_crons_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's crons. Workflows that they started continue.

        Args:
            colony_name: The colony's name.
        """
        remove_matching(self, "crons", colonyname=colony_name)


def cron_document(data: Data, cron: Cron) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a new document. Raises SchemaError."""
    checked(cron, Cron, "cron")
    id = id_or_new(cron.cronid, "cron.cronid")
    return id, _STORED.fields(cron, sequence=data.sequence.next())


def cron_of(document: Document) -> Cron:
    """The cron that a document holds."""
    return _STORED.record(document, cronid=document.id)


def _crons(data: Data, colony_name: str, count: int | None) -> list[Cron]:
    found = all_where(data.crons, {"colonyname": colony_name}, "sequence", count)
    return [cron_of(each) for each in found]
