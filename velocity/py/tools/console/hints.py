"""Hints for a query in JSON that is valid, but probably does not match what was intended.

The console and the command line show them. They are based on a sample of the documents.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime
from decimal import Decimal
from typing import Any

from velocity._core.usage import advisory
from velocity.py.api.collection import Collection
from velocity.py.language.arguments import ANY_ORDER
from velocity.py.tools.formats.json_text import dump_json

SAMPLE = 100  # documents
ID_HINT = "no field 'id' was found. Use '_id' to filter or sort by the document id"

_COMPARING = frozenset(
    ("$and", "$or", "$nor", "$not", "$elemMatch", "$all", "$in", "$nin", "$eq", "$ne", "$gt",
     "$gte", "$lt", "$lte")
)  # fmt: skip
_NAIVE, _AWARE = "a date or a datetime without an offset", "a datetime with an offset"
# For each kind of operand, the kinds of stored values that it is written for by mistake.
_MISTAKEN = {
    "a float": ("a decimal",),
    "a string": ("a decimal", _NAIVE, _AWARE),
    _NAIVE: (_AWARE,),
    _AWARE: (_NAIVE,),
}


def hints(collection: Collection, filter: Mapping[str, Any], sort: Sequence[str] = ()) -> list[str]:
    """Return a message for each likely mistake."""
    leaves = list(_leaves(filter))
    uses_id = "id" in sort or "-id" in sort or any(path == "id" for path, _ in leaves)
    doubtful = [(path, _kind(value)) for path, value in leaves if _is_doubtful(value)]
    operands = dict.fromkeys(doubtful if collection.native_types else ())
    if not uses_id and not operands:
        return []
    names = {"id", *(path.partition(".")[0] for path, _ in operands)}
    sample = []
    with advisory():
        found = collection.find(ANY_ORDER, limit=SAMPLE, fields=list(names))
        sample = [each.fields for each in found]
    lacks_id = uses_id and sample and not any("id" in fields for fields in sample)
    return [*([ID_HINT] if lacks_id else []), *_mismatches(operands, sample)]


def _mismatches(operands: Iterable[tuple[str, str]], sample: list[Any]) -> Iterator[str]:
    stored = {(path, _kind(value)): value for path, value in _leaves(sample)}
    for path, given in operands:
        kind = next((each for each in _MISTAKEN[given] if (path, each) in stored), None)
        if kind is not None and (path, given) not in stored:
            yield (
                f"{path!r:.80} holds {kind}, but is compared with {given}. Write the value in the "
                f"form {dump_json(stored[path, kind])}"
            )


def _leaves(root: Any) -> Iterator[tuple[str, Any]]:
    """Yield the paths and scalars of documents or of a filter. Other arguments become None."""
    pending = [("", root)]
    while pending:
        path, value = pending.pop()
        if isinstance(value, list):
            pending += ((path, item) for item in value)
        elif isinstance(value, Mapping):
            for name, item in value.items():
                if name.startswith("$"):
                    pending.append((path, item if name in _COMPARING else None))
                else:
                    pending.append((f"{path}.{name}" if path else name, item))
        else:
            yield path, value


def _is_doubtful(operand: Any) -> bool:
    """A float such as 0.5 equals the decimal with its digits."""
    if isinstance(operand, float):
        return Decimal(repr(operand)) != operand
    return _kind(operand) in _MISTAKEN


def _kind(value: Any) -> str:
    if isinstance(value, date):
        return _AWARE if isinstance(value, datetime) and value.tzinfo else _NAIVE
    return {Decimal: "a decimal", float: "a float", str: "a string"}.get(type(value), "")
