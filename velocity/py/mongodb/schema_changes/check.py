"""Finds the documents that may violate a new definition.

MongoDB selects the suspects. The client checks the fields that the change concerns, and reads a
whole document only if it is probably invalid.
"""

from typing import Any

from velocity.py.embedded.indexes import definition_of
from velocity.py.embedded.metadata import Metadata, pack, pack_definition
from velocity.py.external.pending import FILLING, has_same_schema, violation
from velocity.py.external.reads import live
from velocity.py.external.schema_changes import Steps, after
from velocity.py.mongodb.definitions.dependencies import depends_on, projection_for
from velocity.py.mongodb.layout import decode_record, encode_fields
from velocity.py.mongodb.schema_changes import conditions
from velocity.py.mongodb.schema_changes.conditions import any_of, fields_of, is_mistyped
from velocity.py.mongodb.schema_changes.ranges import Range

_WHOLE = "~whole"  # no field has this stored name


class Check:
    """The check of one change of a definition."""

    def __init__(self, old: Metadata, new: Metadata) -> None:
        is_filled = not old.get(FILLING)
        fields = {} if is_filled and has_same_schema(old, new) else fields_of(new)
        known = fields_of(old) if is_filled else {}
        changed = {n: each for n, each in fields.items() if pack(each) != pack(known.get(n, {}))}
        concerned = _concerned_indexes(old, new, fields)
        indexes = list(map(definition_of, concerned))
        defaults, _ = encode_fields(conditions.defaults_of(new))
        changed |= {
            name: each
            for name, each in fields.items()
            if any(depends_on(index, [name]) for index in indexes)
        }

        whole = [is_mistyped(name, each) for name, each in fields.items() if name not in changed]
        whole += _document_conditions(old, new, fields)
        partial = [
            *(is_mistyped(name, each) for name, each in changed.items()),
            *(each.unique or conditions.may_be_unindexable(each, defaults) for each in indexes),
        ]
        self._condition = any_of(whole + partial)
        projection = projection_for(indexes, changed)
        self._projection = projection and projection | {_WHOLE: any_of(whole)}
        reduced = conditions.with_fields(new, changed) | {"indexes": concerned}
        self._definition = pack_definition(reduced)

    def suspects(self, range: Range) -> Steps:
        """Yield whole records. Raises UniqueError for duplicates within a page."""
        name = range.source.definition.name
        for page in range.pages(self._condition, self._projection):
            whole = {each["_id"] for each in page if each.pop(_WHOLE, False)}
            records = list(map(decode_record, page))
            if self._projection is None:
                yield records, after(records[-1].id)
                continue
            is_invalid = violation(name, self._definition, records)
            for each in records:
                if each.id in whole or (is_invalid and violation(name, self._definition, [each])):
                    yield live(range.source.read([each.id])), after(each.id)
            yield [], after(records[-1].id)


def _concerned_indexes(old: Metadata, new: Metadata, fields: dict[str, Any]) -> list[Metadata]:
    """Return the new indexes, and the built ones that depend on the fields, as not unique."""
    built = set(map(pack, old.get("indexes", ())))
    return [
        each | {"unique": False} if pack(each) in built else each
        for each in new.get("indexes", ())
        if pack(each) not in built or depends_on(definition_of(each), fields)
    ]


def _document_conditions(old: Metadata, new: Metadata, fields: dict[str, Any]) -> list[Any]:
    """Return the conditions under which a document is suspect, whatever its fields' types."""
    found: list[Any] = [conditions.IS_LARGE] if fields else []
    if new.get("schema", {}).get("strict") and not has_same_schema(old, new):
        found.append(conditions.has_other_fields(fields))
    return found
