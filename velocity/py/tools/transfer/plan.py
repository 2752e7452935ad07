"""The column plan: types from the options, the target and the data, in that order of precedence."""

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime, timedelta, timezone, tzinfo
from decimal import Decimal
from itertools import islice
from typing import Any, NamedTuple

from velocity._core.suggestions import did_you_mean
from velocity._core.usage import advisory
from velocity.py.api.collection import Collection
from velocity.py.language.id_field import ID
from velocity.py.records.importing import ImportColumn
from velocity.py.tools.formats.csv.inference import Notation
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.notes import Notes
from velocity.py.tools.formats.options import (
    ALL_COLUMNS,
    ReadOptions,
    TargetType,
    named_option,
    types_option,
)
from velocity.py.tools.formats.spelling import option, option_problem
from velocity.py.tools.formats.tabular.advice import advice, are_codes, are_iso_dates
from velocity.py.tools.formats.tabular.cells import DATES, shape_of, text_of
from velocity.py.tools.formats.tabular.converters import NATIVE_KINDS
from velocity.py.tools.formats.tabular.date_formats import fits
from velocity.py.tools.transfer.settings import Settings

COLUMNS_MAX = 1000  # that are reported
DOCUMENTS_SAMPLED = 20
SAMPLE = 100  # distinct strings of a column
TYPE_NAMES: dict[type, str] = {
    str: "string", int: "int", float: "float", bool: "bool", Decimal: "decimal", date: "date",
    datetime: "datetime", list: "json", dict: "json", bytes: "json",
}  # fmt: skip

_SCHEMA_TYPES = {"time": "datetime", "array": "json", "object": "json", "bytes": "json"}
_FINAL = frozenset({str, int, float, bool, bytes, type(None)})


class _Values:
    """The types of a column's values, and a sample of its strings."""

    def __init__(self) -> None:
        self.types: set[str] = set()
        self.texts: dict[str, None] = {}
        self.example = ""

    def add(self, value: Any) -> None:
        if value is None:
            return
        kind = type(value)
        if not self.types and kind in TYPE_NAMES:
            self.example = (repr(value) if TYPE_NAMES[kind] == "json" else text_of(value))[:80]
        is_naive = kind is datetime and value.tzinfo is None
        self.types.add("naive_time" if is_naive else TYPE_NAMES.get(kind, "json"))
        if kind is str and len(self.texts) < SAMPLE:
            self.texts[value[:80]] = None

    def add_column(self, values: Sequence[Any]) -> None:
        """Add values that have one type, or are integers among floats."""
        self.add(first := next((each for each in values if each is not None), None))
        if type(first) is int and float in map(type, values):
            self.types.add("float")
        if type(first) is str and len(self.texts) < SAMPLE:
            for each in islice(dict.fromkeys(each for each in values if type(each) is str), SAMPLE):
                self.add(each)

    @property
    def type(self) -> str:
        types = self.types - {"int"} if self.types & {"float", "decimal"} else self.types
        return " or ".join(sorted(types)) or "null"


class Mismatch(NamedTuple):
    """A column whose type differs from the one that its field had before the import."""

    column: str
    type: str
    stored: str

    def __str__(self) -> str:
        return (
            f"column {self.column!r} has the type {self.type}, but the stored documents have "
            f"{self.stored}. To match them, use {types_option(self.column, self.stored)}"
        )


class Plan:
    """Tells the readers which types are required, and completes and records their values.

    Attributes:
        dated: The columns to which --date-format was applied.
        inferred: The columns of delimited text, which has no types of its own.
        advised: The columns of strings for which a reader has named the option that converts them.
    """

    def __init__(
        self,
        settings: Settings,
        target: Collection | None,
        model_types: Mapping[str, str] | None,
        has_several_files: bool,
    ) -> None:
        """`target` is None if it is new."""
        self._settings = settings
        self._has_several_files = has_several_files
        sample = {} if target is None else _stored_sample(target)
        self._stored = _uniform(sample)
        # Most files cannot express a native type. Other strings may stem from one bad cell.
        types = {
            name: TargetType(type, "documents")
            for name, type in self._stored.items()
            if type in NATIVE_KINDS or (type == "string" and are_codes(sample[name].texts))
        }
        is_legacy = target is not None and target._is_legacy
        self._date_strings = _date_strings(sample) if is_legacy else {}
        types |= {
            name: TargetType("string", "documents")
            for name, example in self._date_strings.items()
            if not (settings.reading.timezone and ":" in example)  # the option converts these
        }
        if target is not None:
            types |= _declared_types(target)
        types |= {name: TargetType(type, "model") for name, type in (model_types or {}).items()}
        renamed = {old: types[new] for old, new in settings.rename.items() if new in types}
        types = {
            name: each for name, each in types.items() if name not in settings.rename
        } | renamed
        self._options = settings.reading._replace(target_types=types)
        self._named = {*self._options.types, *self._options.date_formats, *settings.rename}
        self._columns: dict[str, _Values] = {}
        self._lines: list[str] = []
        self._notes = Notes(self._lines)
        self._notations: dict[tuple[str, str], Notation] = {}
        self.dated: set[str] = set()
        self.inferred: set[str] = set()
        self.advised: set[str] = set()
        self._any_date_format = self._options.date_formats.get(ALL_COLUMNS, "")
        self._fitting: dict[str, str] = {}

    def read_options(self) -> ReadOptions:
        """Return the options for the next file. Its columns continue those of earlier files."""
        formats = self._options.date_formats
        earlier = {
            name: TargetType(type, "documents") for name, type in _uniform(self._columns).items()
        }
        return self._options._replace(
            target_types={**earlier, **self._options.target_types},
            date_formats={
                name: formats.get(name) or formats[ALL_COLUMNS] for name in {*formats, *self.dated}
            },
        )

    def check_notations(self, notations: Iterable[Notation], prefix: str) -> None:
        """Raise InputError if two files differ in a way that would falsify one of them."""
        for each in notations:
            earlier = self._notations.setdefault((each.column, each.aspect), each)
            if each.value != earlier.value and (remedy := each.remedy or earlier.remedy):
                raise InputError(
                    f"{prefix}column {each.column!r} would be read with the {each.aspect} "
                    f"{each.value!r}, but with {earlier.value!r} in an earlier file. {remedy}"
                )
            if each.remedy:
                self._notations[each.column, each.aspect] = each

    def finished(self, fields: dict[str, Any]) -> dict[str, Any]:
        """Convert a document in place to the values that the target stores. Raises InputError."""
        columns = self._columns
        for name, value in fields.items():
            if type(value) not in _FINAL:
                try:
                    value = fields[name] = self._final(name, value)
                except InputError as error:
                    raise InputError(f"{error} (column {name!r})") from None
            if column := columns.get(name) or self._column(name):
                column.add(value)
                if self._any_date_format:
                    self._find_date(name, [value])
        return fields

    def accepts(self, columns: Mapping[str, Sequence[Any]]) -> bool:
        """Record the columns of a table, unless their rows need to be `finished`."""
        final = _FINAL | {date, Decimal} | (set() if self._options.timezone else {datetime})
        if not all(final.issuperset(map(type, values)) for values in columns.values()):
            return False
        for name, values in columns.items():
            if column := self._columns.get(name) or self._column(name):
                column.add_column(values)
                if self._any_date_format:
                    self._find_date(name, values)
        return True

    def _find_date(self, name: str, values: Iterable[Any]) -> None:
        """Record a column's first value that fits the format for all columns."""
        if name not in self._fitting:
            texts = (str(each).strip() for each in values if type(each) in (str, int))
            if text := next((each for each in texts if fits(each, self._any_date_format)), ""):
                self._fitting[name] = text

    def _column(self, name: str) -> _Values | None:
        if type(name) is str and (len(self._columns) < COLUMNS_MAX or name in self._named):
            return self._columns.setdefault(name, _Values())
        return None

    def _final(self, name: str, value: Any) -> Any:
        options = self._options
        if type(value) in _FINAL:
            return value
        if isinstance(value, dict):
            return {key: self._final(name, item) for key, item in value.items()}
        if isinstance(value, list):
            return [self._final(name, item) for item in value]
        if isinstance(value, Decimal) and not value.is_finite():
            return math.nan if value.is_nan() else float(value)
        if options.timezone and isinstance(value, datetime) and value.tzinfo is None:
            if options.type_of(name) != "naive_time":
                return self._in_zone(name, value, options.timezone)
        return value

    def _in_zone(self, name: str, value: datetime, zone: tzinfo) -> datetime:
        first, second = (
            value.replace(tzinfo=zone, fold=n).utcoffset() or timedelta() for n in (0, 1)
        )
        if first < second:
            raise InputError(
                f"{value} does not exist in {zone}, where clocks were set forward. Check "
                f"{option('timezone')}"
            )
        if first > second:
            text = (
                f"column {name!r}: times such as {value} occur twice in {zone}. The first is used"
            )
            self._notes.add(text, name)
        return value.replace(tzinfo=timezone(first))

    def unmatched_options(self) -> Iterator[str]:
        """Describe each option that matched nothing in the input."""
        formats, seen = self._options.date_formats, self._columns
        if not seen:
            return
        named = {"types": self._options.types, "rename": self._settings.rename}
        for keyword, names in (named | {"date_format": formats}).items():
            for name in sorted(names.keys() - {ALL_COLUMNS, *seen}):
                problem = f"column {name!r} not found{did_you_mean(name, seen)}"
                yield option_problem(keyword, problem)
        for name in sorted(formats.keys() & seen.keys()):
            if self._options.type_of(name) == "string":
                origin = self._options.origin_of(name)
                problem = f"column {name!r} is not converted, since the {origin} requires strings"
                yield option_problem("date_format", problem)
        if ALL_COLUMNS in formats and not self.dated - formats.keys():
            yield f"{option('date_format', formats[ALL_COLUMNS])} fits the first value of no column"

    def columns(self) -> list[ImportColumn]:
        rename = self._settings.rename
        return [
            ImportColumn(name, rename.get(name, name), each.type, self._origin(name), each.example)
            for name, each in self._columns.items()
        ]

    def _origin(self, name: str) -> str:
        origin = "option" if name in self.dated else self._options.origin_of(name)
        is_other = (
            origin == "documents" and self._options.stored_type(name) != self._columns[name].type
        )
        return "data" if is_other else origin

    def check_inferred_types(self, replaces_all: Callable[[str], bool]) -> None:
        """Raise InputError if inference would give a field values of different types.

        A corrected file may replace all documents in which a bad cell has left strings.
        """
        inferred = [each for each in self._mismatches() if each.column in self.inferred]
        has_strings = any(each.stored == "string" for each in inferred)
        is_repair = has_strings and replaces_all(self._settings.collection or "")
        for mismatch in inferred:
            if not (is_repair and mismatch.stored == "string"):
                own = types_option(mismatch.column, mismatch.type.rpartition(" or ")[2])
                raise InputError(f"{mismatch}. To store it as it is, use {own}")
        for name, column in self._columns.items() if self._has_several_files else ():
            if name in self.inferred and " or " in column.type:
                raise InputError(_mixed_types(name, column))
        for each in self.columns():
            is_inferred = each.name in self.inferred and each.origin != "option"
            if is_inferred and each.field in self._date_strings:
                self._check_date_strings(each.name, self._date_strings[each.field])

    def _check_date_strings(self, name: str, stored: str) -> None:
        """Reject strings that a legacy collection would hold in two notations of dates."""
        for text in self._columns[name].texts:
            if shape_of(text.strip()).kind in DATES:
                raise InputError(
                    f"column {name!r} has dates such as {text!r}, but the collection is of an "
                    f"earlier release, and has strings such as {stored!r}. Convert it with "
                    f"migrate_types(), or keep the text with {types_option(name, 'string')}"
                )

    def _mismatches(self) -> Iterator[Mismatch]:
        """Yield each inferred column whose type differs from that of some stored documents."""
        for column in self.columns():
            stored = self._stored.get(column.field)
            if stored is None or column.origin != "data" or column.type in (stored, "null"):
                continue
            if {stored, column.type} == {"int", "float"}:
                continue
            yield Mismatch(column.name, column.type, stored)

    def notes(self) -> list[str]:
        """Report columns whose type may be unintended, unless they are `advised`."""
        options = self._options
        for mismatch in self._mismatches():
            self._notes.add(str(mismatch))
        for name, column in self._columns.items():
            if note := self._type_note(name, column):
                self._notes.add(note)
            is_open = options.type_of(name) == "auto" and name not in (ID, options.id_field)
            is_open &= self._settings.rename.get(name, name) not in self._date_strings
            if is_open and name not in self.advised:
                if note := advice(name, column.texts):
                    self._notes.add(note)
        return self._lines

    def _type_note(self, name: str, column: _Values) -> str:
        options = self._options
        if name in self._fitting and name not in self.dated and options.type_of(name) == "auto":
            remedy = named_option("date_format", name, self._any_date_format)
            return (
                f"column {name!r} is not converted to dates, because the format fits "
                f"{self._fitting[name]!r} but not its first value. To convert it, use {remedy}, "
                f"and {option('null')} for the cells that are not dates"
            )
        has_zoned = options.timezone and "datetime" in column.types
        if (self._has_several_files or has_zoned) and " or " in column.type:
            return _mixed_types(name, column)
        return ""


def _mixed_types(name: str, column: _Values) -> str:
    return f"column {name!r} has the type {column.type}. Select one with {option('types')}"


def _declared_types(collection: Collection) -> dict[str, TargetType]:
    declared = {field.name: field.type.value for field in collection.schema or ()}
    return {
        name: TargetType(_SCHEMA_TYPES.get(type, type), "schema") for name, type in declared.items()
    }


def _stored_sample(collection: Collection) -> dict[str, _Values]:
    """Return the values of the first documents, by field."""
    sample: dict[str, _Values] = {}
    with advisory():
        for document in collection.scan(limit=DOCUMENTS_SAMPLED):
            for name, value in islice(document.fields.items(), COLUMNS_MAX):
                sample.setdefault(name, _Values()).add(value)
    return sample


def _date_strings(sample: Mapping[str, _Values]) -> dict[str, str]:
    """Return an example of each field that has only strings in place of dates."""
    return {
        name: each.example
        for name, each in sample.items()
        if each.type == "string" and are_iso_dates(list(each.texts))
    }


def _uniform(columns: Mapping[str, _Values]) -> dict[str, str]:
    return {name: each.type for name, each in columns.items() if each.type in each.types}
