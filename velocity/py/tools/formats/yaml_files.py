"""Reads and writes YAML, through ruamel.yaml.

Input is version 1.2, in which `yes`, `on` and `no` are strings. Output has the same meaning in
versions 1.1 (PyYAML) and 1.2.

Documents are built from the parser's events. The library's loader would hold a complete list in
memory, expand merge keys without a limit, and stop at the first invalid item.
"""

import io
import math
import re
import warnings
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from decimal import Decimal
from typing import IO, Any

from velocity.py.tools.formats.conversion import (
    Literal,
    NeedsText,
    datetimes_in,
    is_rounded,
    object_of,
    to_field_value,
)
from velocity.py.tools.formats.errors import CorruptInputError, InputError, library, not_found
from velocity.py.tools.formats.extended_json import NANOSECONDS
from velocity.py.tools.formats.json_text import is_out_of_float_range
from velocity.py.tools.formats.limits import DEPTH_MAX, table_advice, too_deep
from velocity.py.tools.formats.notes import Notes
from velocity.py.tools.formats.selection import Selection
from velocity.py.tools.formats.spelling import option

TEXT_MAX = 1 << 26  # characters per file, which is read into memory
ALIASED_MAX = 10_000_000  # values that the aliases of a YAML document expand to
VALUES_MAX = 1_000_000  # values or lines of a document. The parser is slow
TAG = "tag:yaml.org,2002:"

_VALUES_LARGE = 10_000  # after which the lines of a document are counted
_CHARACTERS = 16  # of a string, which count as one value
_COLLECTIONS = (None, "!", f"{TAG}map", f"{TAG}seq", f"{TAG}omap")
_SCALARS = {f"{TAG}{name}" for name in ("null", "bool", "int", "float", "binary", "timestamp")}
_CODE = re.compile(r"[-+]?0[\d_]+(?:\.\d*)?|\+[\d_]+")  # such as a zip code or a phone number
_USUAL_NUMBER = re.compile(r"-?(?:\d+(?:\.0|\.\d*[1-9])?|\d(?:\.\d+)?[eE][-+]\d+|\.[iInN]\w\w)")
_DECIMAL = re.compile(r"[-+]?\d*(?:\.\d*)?(?:[eE][-+]?\d+)?")

# Any string that does not start with a letter, and the words for booleans and null.
_QUOTED = re.compile(r"[\W\d]|_[\d_]*\Z|(?:y|n|yes|no|on|off|true|false|null)\Z", re.IGNORECASE)


def documents(
    text: Iterator[str], table: str | None, notes: Notes, needs_text: NeedsText | None = None
) -> Iterator[tuple[int, Any]]:
    """Yield the file's documents. A top-level list, or the list `table`, yields its items.

    Raises CorruptInputError.
    """
    yaml = library("ruamel.yaml", option("format", "yaml"))
    try:
        yield from enumerate(_Builder(yaml, _read_all(text), notes, needs_text).documents(table), 1)
    except yaml.error.MarkedYAMLError as error:
        line = f" in line {error.problem_mark.line + 1}" if error.problem_mark else ""
        problem = str(error.problem).partition("\n")[0]
        raise CorruptInputError(f"invalid YAML: {problem}{line}") from None
    except (
        yaml.error.YAMLError,
        ValueError,
        OverflowError,
        AssertionError,
    ) as error:  # as for %YAML 1.3
        problem = str(error).partition("\n")[0]
        raise CorruptInputError(f"invalid YAML: {problem}") from None


def _read_all(text: Iterator[str]) -> str:
    parts: list[str] = []
    size = 0
    for piece in text:
        parts.append(piece)
        size += len(piece)
        if size > TEXT_MAX:
            raise CorruptInputError(
                f"the YAML file has more than {TEXT_MAX >> 20} million characters"
            )
    return "".join(parts)


class _Builder:
    """Converts events to documents."""

    def __init__(self, library: Any, text: str, notes: Notes, needs_text: NeedsText | None) -> None:
        self._needs_text = needs_text
        self._library = library
        self._yaml = library.YAML(typ="safe", pure=True)
        self._text = text
        self._events = self._yaml.parse(text)
        self._notes = notes
        self._anchors: dict[str, tuple[Any, int, InputError | None]] = {}  # value, size, problem
        self._size = self._aliased = 0  # the values read so far, and those of them in aliases
        self._problem: InputError | None = None  # the first of the current document
        self._start: Any = None  # the first event of the current document
        self._values = 0  # in the current document

    def documents(self, table: str | None) -> Iterator[Any]:
        for start in self._events:
            if not isinstance(start, self._library.DocumentStartEvent):
                continue
            self._anchors, self._aliased = {}, 0
            root = next(self._events)
            if isinstance(root, self._library.ScalarEvent) and self._tag(root) == f"{TAG}null":
                continue  # an empty document
            if table is not None:
                yield from self._items_of(root, table)
            elif isinstance(root, self._library.SequenceStartEvent):
                yield from map(self._document, self._members())
            else:
                yield self._document(root)

    def _items_of(self, root: Any, table: str) -> Iterator[Any]:
        """Yield the items of a list in the mapping that starts with `root`."""
        lists, found = [], False
        if not isinstance(root, self._library.MappingStartEvent):
            self._document(root)
        else:
            for key in self._members():
                name, event = self._key(key, 1), next(self._events)
                if name == table and isinstance(event, self._library.SequenceStartEvent):
                    found = True
                    yield from map(self._document, self._members())
                elif isinstance(items := self._document(event), list):
                    if name == table:  # an alias
                        found = True
                        yield from items
                    elif items and isinstance(items[0], dict):
                        lists.append(name)
        if not found:
            yield not_found("list", table, lists)

    def _members(self) -> Iterator[Any]:
        """Yield the first event of each member of the current collection."""
        while not isinstance(event := next(self._events), self._library.CollectionEndEvent):
            yield event

    def _document(self, event: Any) -> Any:
        self._problem, self._start, self._values = None, event, 0
        value = self._value(event, "", 0)
        if isinstance(value, str):
            return InputError(
                f"a document must be a mapping, got the string {value!a:.80}{_line(event)}. A "
                "colon must be followed by an ordinary space"
            )
        return self._problem or value

    def _value(self, event: Any, field: str, depth: int) -> Any:
        """Build the value that starts with `event`. If it is invalid, set `_problem`."""
        if isinstance(event, self._library.AliasEvent):
            return self._alias(event)
        if depth > DEPTH_MAX + 1:
            raise CorruptInputError(str(too_deep()))
        self._values += 1
        if self._values > VALUES_MAX or (self._values == _VALUES_LARGE and self._is_too_long()):
            raise CorruptInputError(
                f"a YAML document must have at most {VALUES_MAX:,} values and lines. "
                f"{table_advice()}"
            )
        self._anchors.pop(event.anchor, None)
        size, earlier, self._problem = self._size, self._problem, None
        self._size += 1
        try:
            if isinstance(event, self._library.ScalarEvent):
                self._size += len(event.value) // _CHARACTERS
                is_literal = depth == 1 and self._is_literal(event, field)
                value = Literal(event.value) if is_literal else self._scalar(event, field)
            else:
                value = self._collection(event, field, depth + 1)
        except CorruptInputError:
            raise
        except InputError as error:
            value, self._problem = None, self._problem or InputError(f"{error}{_line(event)}")
        if event.anchor:
            self._anchors[event.anchor] = value, self._size - size, self._problem
        self._problem = earlier or self._problem
        return value

    def _is_literal(self, event: Any, field: str) -> bool:
        """An anchor keeps its type, because other fields may refer to it."""
        is_needed = self._needs_text is not None and self._needs_text(field) and not event.anchor
        return is_needed and self._tag(event) in (f"{TAG}int", f"{TAG}float", f"{TAG}bool")

    def _is_too_long(self) -> bool:
        """Return whether the indentation shows that the current document has too many lines."""
        start = self._start
        if not isinstance(start, self._library.MappingStartEvent) or start.flow_style:
            return False
        at, column = start.start_mark.index, start.start_mark.column
        outdented = rf"| {{0,{column - 1}}}[^ \n#]" if column else ""
        end = re.compile(rf"\n(?:---|\.\.\.{outdented})").search(self._text, at)
        return self._text.count("\n", at, end.start() if end else None) > VALUES_MAX

    def _alias(self, event: Any) -> Any:
        if event.anchor not in self._anchors:
            raise CorruptInputError(
                f"invalid YAML: alias {event.anchor!r:.80} is undefined or recursive{_line(event)}"
            )
        value, size, problem = self._anchors[event.anchor]
        self._size, self._aliased = self._size + size, self._aliased + size
        if self._aliased > ALIASED_MAX:
            raise CorruptInputError(
                f"the YAML has more than {ALIASED_MAX:,} values with aliases expanded"
            )
        self._problem = self._problem or problem
        return value

    def _collection(self, event: Any, field: str, depth: int) -> Any:
        value: Any
        if isinstance(event, self._library.MappingStartEvent):
            value = self._mapping(depth)
        else:
            value = [self._value(item, field, depth) for item in self._members()]
        if event.tag not in _COLLECTIONS:
            raise InputError(f"unsupported tag {event.tag!r:.80}")
        if event.tag == f"{TAG}omap" and all(isinstance(item, dict) for item in value):
            return object_of([pair for item in value for pair in item.items()])
        return value

    def _mapping(self, depth: int) -> dict[str, Any]:
        fields: dict[str, Any] = {}
        merged: list[Any] = []  # the first takes precedence
        for key in self._members():
            is_merge = (
                isinstance(key, self._library.ScalarEvent) and self._tag(key) == f"{TAG}merge"
            )
            name = self._key(key, depth)
            value = self._value(next(self._events), name[:80], depth)
            if is_merge:
                merged += value if isinstance(value, list) else [value]
                continue
            if name in fields:
                duplicate = InputError(f"duplicate field {name!r:.80}{_line(key)}")
                self._problem = self._problem or duplicate
            fields[name] = value
        if not all(isinstance(each, dict) for each in merged):
            raise InputError("'<<' must merge a mapping or a list of mappings")
        return {n: v for each in (*reversed(merged), fields) for n, v in each.items()}

    def _key(self, event: Any, depth: int) -> str:
        """Return a key as it is written, so that 010 and true are names."""
        if not isinstance(event, self._library.ScalarEvent):
            name = self._value(event, "", depth)
            if type(name) in (str, int):  # an alias
                return str(name)
            invalid = InputError(f"a field name must be a string or an integer{_line(event)}")
            self._problem = self._problem or invalid
            return ""
        self._size += 1 + len(event.value) // _CHARACTERS
        if event.anchor:
            self._anchors[event.anchor] = event.value, 1 + len(event.value) // _CHARACTERS, None
        return str(event.value)

    def _tag(self, event: Any) -> str:
        if event.tag is not None:
            return f"{TAG}str" if event.tag == "!" else str(event.tag)
        return str(
            self._yaml.resolver.resolve(self._library.ScalarNode, event.value, event.implicit)
        )

    def _scalar(self, event: Any, field: str) -> Any:
        tag, text = self._tag(event), event.value
        if tag not in _SCALARS:
            if event.tag is not None and tag != f"{TAG}str":
                raise InputError(f"unsupported tag {tag!r:.80}")
            return text
        is_number = tag in (f"{TAG}int", f"{TAG}float")
        if is_number and event.tag is None and _CODE.fullmatch(text):
            self._notes.add(
                f"field {field!r}: numbers with a leading zero or plus sign, such as {text:.80}, "
                "are imported as strings",
                ("code", field),
            )
            return text
        if tag == f"{TAG}timestamp" and NANOSECONDS.search(text):
            self._notes.nanoseconds()
            text = re.sub(r"(\.\d{6})\d+", r"\1", text)
        try:
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")  # of 1e3 in YAML 1.1
                construct = self._yaml.constructor.yaml_constructors[tag]
                value = construct(self._yaml.constructor, self._library.ScalarNode(tag, text))
        except self._library.YAMLError, ArithmeticError, LookupError, ValueError:
            raise InputError(f"{text!r:.80} is not a valid {tag.removeprefix(TAG)}") from None
        if is_number:
            self._check_number(text, value, field)
        return to_field_value(value)

    def _check_number(self, text: str, value: float, field: str) -> None:
        if isinstance(value, int) and value.bit_length() > 64:
            raise InputError(f"integers must be between -2**63 and 2**63-1, got {text:.80}")
        if isinstance(value, float) and is_out_of_float_range(text, value):
            raise InputError(f"{text:.80} is too {'large' if value else 'small'} for a float")
        if isinstance(value, float) and _DECIMAL.fullmatch(text) and is_rounded(text, value):
            self._notes.rounded(text)
        elif not _USUAL_NUMBER.fullmatch(text):
            self._notes.add(
                f"field {field!r}: {text:.80} is imported as the number {value}. To keep such "
                "values as they are written, put them in quotes",
                ("number", field),
            )


def _line(event: Any) -> str:
    return f" in line {event.start_mark.line + 1}"


def write(file: IO[bytes], selection: Selection) -> None:
    """Write the documents as one list, without holding them all in memory."""
    yaml, size = _dumper(), 0
    for id, fields in selection.rows():
        for name, value in fields.items():
            if not all(map(_has_plain_offset, datetimes_in(value))):
                selection.warn(name, id, "datetimes whose UTC offset has seconds become strings")
            if _has_decimal(value):
                remedy = option("types", {"NAME": "decimal"})
                selection.warn(name, id, f"decimals become strings. Import them with {remedy}")
        text = io.StringIO()
        yaml.dump([fields], text)
        data = text.getvalue()
        if len(data) > VALUES_MAX and max(_count(fields), data.count("\n")) > VALUES_MAX:
            selection.add_warning(
                f"import rejects YAML documents of more than {VALUES_MAX:,} values or lines"
            )
        file.write(data.encode())
        size += len(data)
    if not size:
        file.write(b"[]\n")
    if size > TEXT_MAX:
        selection.add_warning(
            f"the file has more than the {TEXT_MAX >> 20} million characters of YAML that import "
            "reads"
        )


def _count(value: Any) -> int:
    """Return the number of values, including lists and objects."""
    return 1 + sum(map(_count, _items(value)))


def _has_decimal(value: Any) -> bool:
    return isinstance(value, Decimal) or any(map(_has_decimal, _items(value)))


def _items(value: Any) -> Iterable[Any]:
    return value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()


def _has_plain_offset(value: datetime) -> bool:
    return not (value.utcoffset() or timedelta()) % timedelta(minutes=1)


def _dumper() -> Any:
    library("ruamel.yaml", option("format", "yaml"))
    from ruamel.yaml import YAML
    from ruamel.yaml.representer import SafeRepresenter

    class Representer(SafeRepresenter):
        """Writes no aliases, because the next item would reuse their names."""

        def ignore_aliases(self, data: Any) -> bool:
            return True

    Representer.add_representer(str, _string)
    Representer.add_representer(float, _float)
    Representer.add_representer(datetime, _datetime)
    Representer.add_representer(Decimal, lambda each, value: _string(each, str(value)))
    yaml = YAML(typ="safe", pure=True)
    yaml.Representer = Representer
    yaml.default_flow_style, yaml.width = False, TEXT_MAX
    yaml.representer.sort_base_mapping_type_on_output = False
    return yaml


def _string(representer: Any, text: str) -> Any:
    """Use double quotes for unprintable characters: no other style keeps all line ends."""
    style = '"' if not text.isprintable() else "'" if _QUOTED.match(text) else None
    return representer.represent_scalar(f"{TAG}str", text, style)


def _float(representer: Any, number: float) -> Any:
    """Always write a decimal point: 1e+20 is a string in YAML 1.1."""
    if not math.isfinite(number):
        return representer.represent_float(number)
    text = repr(number)
    return representer.represent_scalar(
        f"{TAG}float", text.replace("e", "e" if "." in text else ".0e")
    )


def _datetime(representer: Any, value: datetime) -> Any:
    if _has_plain_offset(value):
        return representer.represent_datetime(value)
    return _string(representer, value.isoformat())
