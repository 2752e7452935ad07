"""The server id, and operations on all of the adapter's data."""

from velocity._core.errors import DuplicateKeyError, NotFoundError
from velocity.py.colonyos.identity.colony_removal import COLLECTIONS
from velocity.py.colonyos.storage.collections import LAYOUTS
from velocity.py.colonyos.storage.deletion import Deletion, Target, delete_or_begin
from velocity.py.colonyos.storage.holds import Hold, set_paused_names
from velocity.py.colonyos.storage.removals import begin_removal
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Store, check_texts, now

SERVER_ID = "server"  # the id of the document that holds the server's id
_NAMES = dict.fromkeys((*COLLECTIONS, *reversed(LAYOUTS)))  # colonies last
_EVERYTHING = [Target(name, {}) for name in _NAMES if name != "security"]


class Security(Store):
    """The server id, drop(), and the interface's lock methods, which do nothing."""

    def set_server_id(self, old_server_id: str, new_server_id: str) -> None:
        """Set or replace the server id.

        Args:
            old_server_id: The current id, or `""` to set the first one. If it is any other id,
                nothing changes.
            new_server_id: The new id.

        Raises:
            DuplicateKeyError: If `old_server_id` is `""` and an id is already set.
        """
        data = self._data
        check_texts(old_server_id=old_server_id, new_server_id=new_server_id)
        if old_server_id:
            data.security.compare_and_swap(
                SERVER_ID, expected={"value": old_server_id}, value={"value": new_server_id}
            )
            return
        try:
            data.security.insert(SERVER_ID, {"value": new_server_id})
        except DuplicateKeyError:
            raise DuplicateKeyError("a server id already exists") from None

    def get_server_id(self) -> str:
        """Return the server id.

        Raises:
            NotFoundError: If no id is set.
        """
        document = self._data.security.get(SERVER_ID)
        if document is None:
            raise NotFoundError("no server id is set. Call set_server_id() first")
        id: str = document["value"]
        return id

    def drop(self) -> None:
        """Remove all of the adapter's data. The adapter remains usable.

        Its counters are kept, so sequence numbers are never reused.
        """

        def fill(deletion: Deletion) -> None:
            deletion.add_all(_EVERYTHING)
            _reset(deletion.step)

        def begin(step: Step) -> None:
            _reset(step)
            filters = {each.collection: each.filter for each in _EVERYTHING}
            begin_removal(step, filters, Hold(until=now()), self._data.sequence.fence())

        delete_or_begin(self, fill, begin)

    def is_enabled(self) -> bool:
        """Return True. Exists for compatibility with the ColonyOS interface."""
        _ = self._data
        return True

    def lock(self, timeout: int) -> None:
        """Do nothing. The adapter's methods are atomic without a lock.

        Args:
            timeout: Ignored.
        """
        _ = self._data

    def unlock(self) -> None:
        """Do nothing, like `lock`."""
        _ = self._data


def _reset(step: Step) -> None:
    step.delete("security", SERVER_ID)
    set_paused_names(step, [])
