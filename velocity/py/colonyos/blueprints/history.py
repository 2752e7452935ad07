"""The history of blueprints: earlier versions, which outlive updates and removal."""

from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.storage.documents import all_where
from velocity.py.colonyos.storage.removals import (
    remove_matching,
)
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    checked,
    checked_int,
    id_or_new,
    insert_once,
)
from velocity.py.colonyos.types.blueprint import BlueprintHistory

_NEWEST_FIRST = ["-timestamp", "-sequence"]


class BlueprintHistories(Store):
    """History entries, unique by id."""

    def add_blueprint_history(self, history: BlueprintHistory) -> None:
        """Add an entry to a blueprint's history.

        Args:
            history: The entry. An empty `historyid` is replaced with a new id.

        Raises:
            DuplicateKeyError: If the id already exists.
        """
        data = self._data
        id, fields = history_document(data, history)
        insert_once(data.blueprinthistory, id, fields, f"blueprint history entry {id!r}")
        history.historyid = id

    def get_blueprint_history(self, blueprint_id: str, limit: int) -> list[BlueprintHistory]:
        """Return a blueprint's history, newest first. For equal timestamps, last added first.

        Args:
            blueprint_id: The blueprint's id.
            limit: The maximum number of entries. 0 or less returns all.
        """
        history = self._data.blueprinthistory
        most = limit if checked_int(limit, "limit") > 0 else None
        found = all_where(history, {"blueprintid": blueprint_id}, _NEWEST_FIRST, most)
        return [_history(each) for each in found]

    def get_blueprint_history_by_generation(
        self, blueprint_id: str, generation: int
    ) -> BlueprintHistory | None:
        """Return the first entry that was added for this generation of the blueprint, or None.

        Args:
            blueprint_id: The blueprint's id.
            generation: The generation.
        """
        data = self._data
        check_text(blueprint_id, "blueprint_id")
        found = data.blueprinthistory.find_one(
            {"blueprintid": blueprint_id, "generation": checked_int(generation, "generation")},
            sort="sequence",
        )
        return None if found is None else _history(found)

    def remove_blueprint_history(self, blueprint_id: str) -> None:
        """Remove all entries of the blueprint.

        Args:
            blueprint_id: The blueprint's id.
        """
        remove_matching(self, "blueprinthistory", blueprintid=blueprint_id)


def history_document(data: Data, history: BlueprintHistory) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a new document. Raises SchemaError."""
    checked(history, BlueprintHistory, "history")
    id = id_or_new(history.historyid, "history.historyid")
    fields = {
        "blueprintid": history.blueprintid,
        "generation": history.generation,
        "timestamp": history.timestamp,
        "history": history.to_json(),
        "sequence": data.sequence.next(),
    }
    return id, fields


def _history(document: Document) -> BlueprintHistory:
    history = BlueprintHistory.from_json(document["history"])
    history.historyid = document.id
    return history
