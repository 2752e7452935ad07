"""The rule for queries on a legacy collection, which has strings for decimals and timedeltas.

The backend rejects native operands. A sort or a sum has none, so the model must reveal its strings.
"""

from datetime import timedelta
from decimal import Decimal

from velocity._core.errors import QueryError
from velocity.py.api.typed.scope import Scope
from velocity.py.api.typed.shapes import Shaped
from velocity.py.schema.places import Place


class LegacyScope(Scope):
    """Raises QueryError for each use of a value that contains such strings."""

    def _resolve(self, path: str) -> tuple[str, Place]:
        stored, place = super()._resolve(path)
        return stored, _without_strings(f"{path!r:.80}", place)

    def whole(self) -> Place:
        return _without_strings("entire documents", self.root)


def _without_strings(subject: str, place: Place) -> Place:
    for part in (place.base, *place.members.values()) if isinstance(place, Shaped) else ():
        _without_strings(subject, part)
    if any({Decimal, timedelta}.intersection(each.native) for each in place.reachable):
        raise QueryError(
            f"cannot use {subject}, because the collection is of an earlier release, which stored "
            "decimals and timedeltas as strings",
            remedy="Convert it with migrate_types()",
        )
    return place
