"""Remembers which member each caller is, and in which colony it works.

The cache of members only saves the search for a document. Every use reads that document again, so
a revocation applies at once, whichever process or node has made it.
"""

from collections.abc import Callable
from contextlib import suppress
from operator import itemgetter
from time import monotonic

from velocity._core.errors import VelocityError
from velocity.py.api.collection import Collection
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.admin.security import SERVER_ID
from velocity.py.colonyos.identity.executors import REGISTERED
from velocity.py.colonyos.identity.members import Member, find_member, is_still_approved

CALLERS_MAX = 50_000
COLONY_SECONDS = 60.0  # for which a caller counts towards the colony that has last admitted it


class Roles:
    """Thread-safe. Unknown callers take no room."""

    def __init__(self, adapter: ColonyOSAdapter) -> None:
        self._adapter = adapter
        self._members: dict[tuple[str, str], tuple[Member, object]] = {}
        self._colonies: dict[str, tuple[str, float]] = {}  # each with its expiry

    def member(self, colony_name: str, caller: str) -> Member | None:
        """Return what `find_member` would."""
        key = colony_name, caller
        member, version = self._members.get(key, (None, None))
        if (
            member is not None
            and is_still_approved(self._adapter, member, colony_name, caller)
            # A new executor with the same id would precede a user.
            and (member.is_executor or version == self._executors_version())
        ):
            return member
        version = self._executors_version()
        member = find_member(self._adapter, colony_name, caller)
        if member is None:
            self._members.pop(key, None)
        else:
            _remember(self._members, key, (member, version))
        return member

    def note_admission(self, colony_name: str, caller: str) -> None:
        _remember(self._colonies, caller, (colony_name, monotonic() + COLONY_SECONDS))

    def colony_of(self, caller: str) -> str | None:
        """Return the colony in whose queue the caller waits, as `Workers` names it.

        This waits for no other node, so the result may be outdated. It grants no access.
        """
        colony_name, expiry = self._colonies.get(caller, ("", 0.0))
        if monotonic() < expiry:
            return colony_name
        with suppress(VelocityError):  # for example, a snapshot is replacing the replica
            return self._first_colony(caller, lambda collection: collection._in_replica())
        return None

    def is_known(self, caller: str) -> bool:
        """Return False if the caller has no role anywhere. On a node, this waits for a majority."""
        return self._first_colony(caller, lambda collection: collection) is not None

    def _first_colony(self, caller: str, view: Callable[[Collection], Collection]) -> str | None:
        """The oldest record counts, because any colony can add an id that it has seen."""
        data = self._adapter._data
        owner = view(data.security).get(SERVER_ID)
        if owner is not None and owner["value"] == caller:
            return ""
        records = (
            view(data.executors).find_one({"executorid": caller, **REGISTERED}, sort="sequence"),
            view(data.users).find_one({"userid": caller}, sort="sequence"),
            view(data.colonies).find_one({"colonyid": caller}, sort="sequence"),
        )
        first = min(filter(None, records), key=itemgetter("sequence"), default=None)
        return None if first is None else str(first.get("colonyname", first.get("name")))

    def _executors_version(self) -> object:
        with suppress(VelocityError):
            executors = self._adapter._data.executors._in_replica()
            return id(executors), executors.change_count
        return object()


def _remember[K, V](cache: dict[K, V], key: K, value: V) -> None:
    if len(cache) >= CALLERS_MAX:
        cache.clear()
    cache[key] = value
