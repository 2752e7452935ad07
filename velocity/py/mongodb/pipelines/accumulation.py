"""Accumulation: the accumulators of one $group, for rows that arrive in any order.

An *entry* has a row's keys of the order, and the `value` and `zone` of a term.

A set has its values in the order of their first rows. So that its memory does not grow with the
rows, they are first grouped by the key and the value, and a second $group combines those parts.
Lists cannot be combined in linear time, so beside one, a set is a list without its duplicates.
"""

from velocity.py.language.expressions.values import MISSING
from velocity.py.language.id_field import ID
from velocity.py.mongodb.expressions.code import (
    Code,
    filtered,
    mapped,
    member,
    object_of,
    op,
    positions,
)
from velocity.py.mongodb.expressions.terms import Term
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.pipelines.flow import Flow

_LISTS = ("$push", "$topN", "$bottomN")


class Accumulation:
    """Each method adds accumulators, and returns an expression on the result of the $group."""

    def __init__(self, flow: Flow) -> None:
        self._flow = flow
        order = flow.order or {ID: 1}  # any order will do
        self._keys = {f"key{at}": f"${path}" for at, path in enumerate(order)}
        self._order, self._entry_order = order, dict(zip(self._keys, order.values()))
        self._shared: Stored = {}
        self._accumulators: dict[str, tuple[str, Code]] = {}
        self._sets: dict[str, Stored] = {}  # the entries, by the name of the accumulator

    def shared(self, term: Term) -> Term:
        """Evaluate a term exactly once for each row."""
        if isinstance(term.code, str) or term.constant is not MISSING:
            return term
        return term._replace(code=f"${self._field_with(term.code)}")

    def add(self, operator: str, code: Code) -> str:
        for name, known in self._accumulators.items():
            if name not in self._sets and repr(known) == repr((operator, code)):
                return f"${name}"
        return f"${self._add_new(operator, code)}"

    def first_keys(self) -> list[Code]:
        if len(self._order) == 1:
            [(path, direction)] = self._order.items()
            return [self.add("$min" if direction > 0 else "$max", f"${path}")]
        if -1 not in self._order.values():  # a list is faster, but must not be the bare operand
            keys = self.add("$min", op("ifNull", list(self._keys.values()), None))
            return [op("arrayElemAt", keys, at) for at in range(len(self._keys))]
        entry = self.add(*self._end(True, self._keys))
        return [member(entry, name) for name in self._keys]

    def end(self, is_first: bool, term: Term) -> Code:
        """Return the first or the last entry."""
        return self.add(*self._end(is_first, self._entry(term)))

    def entries(self, term: Term) -> Code:
        return self._sorted(self.add("$push", self._entry(term)))

    def ranked_entries(
        self, is_first: bool, count: int, keys: list[tuple[Code, int]], term: Term
    ) -> Code:
        """Return the first or the last entries after a stable sort by keys with directions."""
        order = {self._field_with(code): direction for code, direction in keys} | self._order
        argument = {"n": count, "sortBy": order, "output": self._entry(term)}
        return self.add("$topN" if is_first else "$bottomN", argument)

    def distinct_entries(self, term: Term) -> Code:
        """Return the first entry of each value."""
        entry = self._entry(term)
        self._sets[name := self._add_new(*self._end(True, entry))] = entry
        return self._sorted(f"${name}")

    def group_by(self, key: Code) -> None:
        stages, source = self._flow.stages, self._flow.query.source
        if source.definition.sharded and source.connection.is_sharded:
            # This operator keeps the $group out of the slot-based engine, which scans a
            # collection with a hashed shard key five times as slowly.
            self.add("$first", op("type", "$_id"))
        if self._shared:
            stages.append({"$set": self._shared})
        fields = {name: {kind: code} for name, (kind, code) in self._accumulators.items()}
        has_lists = any(kind in _LISTS for kind, _ in self._accumulators.values())
        if has_lists or not self._sets:
            fields |= {name: {"$push": entry} for name, entry in self._sets.items()}
            stages.append({"$group": {ID: key, **fields}})
        else:
            values = {name: entry["value"] for name, entry in self._sets.items()}
            parts = object_of({"key": op("ifNull", key, None), **values})
            stages.append({"$group": {ID: parts, **fields}})
            stages.append({"$group": {ID: "$_id.key", **{n: self._combined(n) for n in fields}}})
        if len(self._sets) > 1 or (self._sets and has_lists):
            stages.append({"$set": {name: self._deduplicated(name) for name in self._sets}})

    def _field_with(self, code: Code) -> str:
        self._shared[name := self._flow.new_field()] = code
        return name

    def _add_new(self, operator: str, code: Code) -> str:
        self._accumulators[name := self._flow.translator.new_name()] = operator, code
        return name

    def _entry(self, term: Term) -> Stored:
        """The term is shared, because $$ROOT in an accumulator would have the shared fields."""
        return {**self._keys, "value": self.shared(term).code, "zone": term.zone}

    def _end(self, is_first: bool, entry: Stored) -> tuple[str, Code]:
        if -1 not in self._order.values():
            return "$min" if is_first else "$max", entry
        return "$top" if is_first else "$bottom", {"sortBy": self._order, "output": entry}

    def _sorted(self, entries: Code) -> Code:
        return {"$sortArray": {"input": entries, "sortBy": self._entry_order}}

    def _combined(self, name: str) -> Stored:
        operator = "$push" if name in self._sets else self._accumulators[name][0]
        if operator not in ("$top", "$bottom"):
            return {operator: f"${name}"}
        order = {f"{name}.{key}": direction for key, direction in self._entry_order.items()}
        return {operator: {"sortBy": order, "output": f"${name}"}}

    def _deduplicated(self, name: str) -> Code:
        """Keep the first entry of each value. A sort makes equal values adjacent."""

        def ranked(entries: Code) -> Code:
            entry = op("arrayElemAt", entries, "$$this")
            item = {"of": {"value": member(entry, "value")}, "rank": "$$this", "entry": entry}
            return {"$sortArray": {"input": mapped(positions(entries), item), "sortBy": 1}}

        def firsts(items: Code) -> Code:
            item = op("arrayElemAt", items, "$$this")
            previous = op("arrayElemAt", items, op("subtract", "$$this", 1))
            differs = op("ne", member(item, "of"), member(previous, "of"))
            kept = filtered(positions(items), op("or", op("eq", "$$this", 0), differs))
            return mapped(kept, member(item, "entry"))

        let = self._flow.translator.let
        return let(firsts, let(ranked, self._sorted(f"${name}")))
