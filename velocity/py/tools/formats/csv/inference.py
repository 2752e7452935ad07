"""Infers the type of a column. It is converted only if all of its cells convert without loss.

A number such as 1.234 and a date such as 03/04/2024 mean different things in different countries.
If the file does not resolve the ambiguity, the user must pass an option.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from velocity.py.language.id_field import ID
from velocity.py.tools.formats.column_names import RECORD
from velocity.py.tools.formats.csv.blocks import Cells
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.notes import Remedy, quoted, strings_note
from velocity.py.tools.formats.options import ReadOptions, either_order, null_advice, types_option
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.tabular.cells import (
    DATES,
    NUMBERS,
    TEXT,
    Shape,
    amount_shape,
    iso_shape,
    shape_of,
)
from velocity.py.tools.formats.tabular.converters import (
    NUMBER_TYPES,
    TIME_TYPES,
    ambiguous_number,
    dated,
)
from velocity.py.tools.formats.tabular.serials import is_date_name, is_serial, serial_note

_TEXTS_ENOUGH = 100  # this many more texts than values, and no note about the column is useful
_DEFAULTS = ReadOptions()
_PLAIN = {"int": {"integer", "long"}, "float": {"integer", "point", "point3"}}
_WIDE_INTEGER = Shape("integer", wide=True)
_MARKS = {"point": ".", "comma": ","}


class Example(NamedTuple):
    line: int
    cell: str

    def __str__(self) -> str:
        return f"{self.cell!r} in line {self.line}"


class Decision(NamedTuple):
    """How to convert a column, and what to report about it."""

    type: str
    notes: Sequence[str] = ()
    mark: str = "."
    order: str | None = None
    plain: bool = False  # the cells are numbers that int() or float() accept as they are
    padded: Example | None = None  # a number that loses trailing zeros, unlike others
    format: str | None = None


class Notation(NamedTuple):
    """How a column of one file is read. With a `remedy`, other files must not differ."""

    column: str
    aspect: str
    value: str
    remedy: str


class Conventions(NamedTuple):
    """What the rest of the file suggests for cells that fit two notations. None: it is unclear."""

    separator: str
    mark: str | None
    order: str | None  # of dates with points
    has_comma_amounts: bool = False
    is_export: bool = False


class Column:
    """Collects the shapes of a column's cells.

    Attributes:
        shapes: The first cell of each shape.
        filled: The number of cells that are not empty.
        has_comma_amounts: Whether a cell is such as 12,50 €, even if it remains a string. That is
            searched only with `seeks_amounts`.
    """

    def __init__(
        self, name: str, options: ReadOptions = _DEFAULTS, seeks_amounts: bool = False
    ) -> None:
        self.name = name
        self.shapes: dict[Shape, Example] = {}
        self.filled = 0
        type = options.type_of(name)
        self._is_forced = type in (*NUMBER_TYPES, *TIME_TYPES)  # even if some cells are text
        has_amounts = type in NUMBER_TYPES or options.stored_type(name) == "decimal"
        self._second_look = amount_shape if has_amounts else iso_shape  # at what seems to be text
        self._texts = 0
        self._blank = 0  # the first line whose cell contains only spaces
        self._bare = True  # no cell has surrounding spaces or non-ASCII characters
        self._known = ""  # a pattern for cells that would add nothing new
        self._spellings: dict[str, str] = {}
        self._collision = ""
        self.has_comma_amounts = False
        self._seeks_amounts = seeks_amounts
        self._is_named_as_date = is_date_name(name)
        self._serial: Example | None = None

    def add_all(self, lines: Sequence[int], cells: Cells) -> None:
        is_text = not self._is_forced and 2 * self._texts > self.filled + _TEXTS_ENOUGH
        filled = cells.filled()
        self.filled += filled
        if self._seeks_amounts and not self.has_comma_amounts:
            self.has_comma_amounts = any(map(_is_comma_amount, cells.texts()))
        if self._is_named_as_date and not self._serial and self.kinds() <= NUMBERS:
            found = (each for each in zip(lines, cells.texts()) if is_serial(each[1]))
            self._serial = next((Example(line, cell.strip()[:80]) for line, cell in found), None)
        if is_text:
            self._texts += filled
        if is_text or not (others := cells.other_than(self._known)):
            return
        texts, known = cells.texts(), re.compile(self._known)
        for index in others:
            if not known.fullmatch(texts[index]):
                self._add(lines[index], texts[index])
                if known.pattern != self._known:
                    known = re.compile(self._known)

    def _add(self, line: int, cell: str) -> None:
        text = cell.strip()
        self._bare = self._bare and text == cell and text.isascii()
        if not text:
            self._blank = self._blank or line
            return
        shape = shape_of(text)
        if shape == TEXT:
            shape = self._second_look(text)
        self._texts += shape == TEXT
        if shape not in self.shapes:
            self.shapes[shape] = Example(line, text[:80])
            self._known = "|".join(sorted({"", *map(Shape.pattern, self.shapes)}))

    def kinds(self) -> set[str]:
        return {shape.kind for shape in self.shapes}

    def _first(self, matches: Callable[[Shape], object]) -> Example | None:
        return next((example for shape, example in self.shapes.items() if matches(shape)), None)

    def is_numeric(self) -> bool:
        """Return whether all cells are numbers. 5E-01, inf and (3) only count among others."""
        return self.kinds() <= NUMBERS and any(
            shape.kind not in ("power", "special") and not shape.accounting for shape in self.shapes
        )

    def marks(self) -> set[str]:
        """Return the decimal marks that the cells require."""
        return {_MARKS[kind] for kind in self.kinds() & _MARKS.keys()}

    def is_certain(self) -> bool:
        """Return whether a cell has both thousands separators and decimals, as only numbers do."""
        return any(shape.grouped and shape.decimals for shape in self.shapes)

    def is_irregular(self) -> bool:
        """Return whether only some decimals are padded with zeros, as in 1.9 and 1.10."""
        written = [shape for shape in self.shapes if shape.decimals and not self._is_group(shape)]
        return (
            self.is_numeric()
            and not self.is_certain()
            and len({shape.decimals for shape in written}) > 1
            and any(shape.padded and shape.decimals > 1 for shape in written)
        )

    def _is_group(self, shape: Shape) -> bool:
        """Return whether the three digits after a shape's separator are thousands."""
        return "3" in shape.kind and self.marks() == {"," if shape.kind == "point3" else "."}

    def _proves_grouping(self) -> bool:
        """Return whether the cells are such as 1.200 and 30.

        A program that pads decimals would write 30.000, and one that does not would write 1.2.
        """
        is_padded = any(shape.padded and "3" in shape.kind for shape in self.shapes)
        is_ungrouped = _WIDE_INTEGER in self.shapes or Shape("long") in self.shapes
        return is_padded and Shape("integer") in self.shapes and not is_ungrouped

    def compare(self, cells: Iterable[str]) -> None:
        """Search an irregular column for two cells that would become the same number."""
        for cell in dict.fromkeys(map(str.strip, cells)) if not self._collision else ():
            if cell and (shape := shape_of(cell)).decimals and not self._is_group(shape):
                other = self._spellings.setdefault(cell.rstrip("0"), cell)
                if other != cell:
                    self._collision = f"{other!r} and {cell!r} would become the same number"
                    return

    def has_integer_ids(self, is_exact: bool) -> bool:
        """Return whether the cells are integers as they are printed.

        Unless `is_exact`, they may have surrounding spaces, or all end in .0 as pandas writes.
        """
        if is_exact:
            return self._is_plain() and self.kinds() <= {"integer", "long"}
        shapes = self.shapes.keys()
        integers = {Shape("integer"), _WIDE_INTEGER, Shape("long")}
        return shapes <= integers or shapes == {Shape("point", 1, True)}

    def _is_plain(self) -> bool:
        return self._bare and not self._first(
            lambda shape: shape.grouped or shape.accounting or shape.kind.startswith("comma")
        )

    def decide(self, options: ReadOptions, usual: Conventions) -> Decision:
        """Decide the conversion. Raises InputError if the cells are ambiguous."""
        type, format = self._requested_type(options)
        if format:
            decision = Decision(type, format=format)
        elif type == "auto":
            decision = self._inferred(options, usual)
        else:
            decision = self._as_type(type, options, usual)
        if not self._blank or decision.type == "string":
            return decision
        note = (
            f"column {self.name!r}: cells with only spaces, as in line {self._blank}, are imported "
            f"as null. To keep them, use {types_option(self.name, 'string')}"
        )
        return decision._replace(notes=[*decision.notes, note])

    def _requested_type(self, options: ReadOptions) -> tuple[str, str | None]:
        """Return the type that the options or the stored documents imply, and its date format."""
        first = self._first(lambda shape: True)
        type, format = dated(
            self.name, options.type_of(self.name), first.cell if first else "", options
        )
        if type == "auto" and self._fits(stored := options.stored_type(self.name)):
            type = str(stored)
        if type == "auto" and options.timezone and self.kinds() == {"iso", "time"}:
            type = "datetime"
        return type, format

    def _inferred(self, options: ReadOptions, usual: Conventions) -> Decision:
        """Decide the conversion of a column whose type depends only on its cells."""
        if self._has_dates():
            return self._dates(options, usual.order)
        if self.is_numeric():
            return self._numbers(options.decimal, usual)
        kinds = self.kinds()
        if kinds == {"boolean"}:
            return Decision("bool")
        if kinds == {"time"}:
            return Decision("datetime")
        return self._text()

    def _as_type(self, type: str, options: ReadOptions, usual: Conventions) -> Decision:
        """Decide the conversion to a requested type."""
        if type == "decimal":
            return self._decimals(options.decimal, usual)
        if type in NUMBER_TYPES:
            mark = self._mark(options.decimal, usual.mark, type == "int")
            plain = mark == "." and self.kinds() <= _PLAIN[type] and self._is_plain()
            return Decision(type, mark=mark, plain=plain)
        if type in TIME_TYPES:
            is_known = options.dates or not self.kinds() & {"day2", "dotted"}
            order = options.dates if is_known else self._order(None, usual.order)
            return Decision(type, order=order)
        if type == "string" and options.stored_type(self.name) and self.is_numeric():
            advice = types_option(self.name, "auto")
            return self._strings_with_remedy(
                f"the stored documents or earlier files have strings. To convert it, use {advice}"
            )
        return Decision(type)

    def _has_dates(self) -> bool:
        return bool(self.shapes) and self.kinds() <= DATES

    def _fits(self, stored: str | None) -> bool:
        """Return whether the type of the stored documents should replace the inferred one."""
        if stored == "decimal":
            return self.kinds() <= NUMBERS
        if stored == "string":
            return self.kinds().isdisjoint(("text", "boolean", "time"))
        return stored == "naive_time" and self.kinds() <= DATES

    def _strings(self, reason: str) -> Decision:
        return Decision("string", [strings_note(self.name, reason)])

    def _strings_with_remedy(self, reason: str) -> Decision:
        return Decision("string", [Remedy(self.name, reason)])

    def _text(self) -> Decision:
        if not self.shapes or 2 * self._texts > self.filled:
            return Decision("string")
        if text := self.shapes.get(TEXT):
            reason = f"line {text.line} has {text.cell!r}"
            advice = null_advice(text.cell)
            return self._strings_with_remedy(reason + advice) if advice else self._strings(reason)
        return Decision("string")

    def _unproven_group(self, mark: str | None) -> Example | None:
        """Return a cell that the mark would multiply by 1,000 without evidence in this column."""
        if self.marks() or self._proves_grouping():
            return None
        return self._first(lambda shape: "3" in shape.kind and _MARKS[shape.kind[:-1]] != mark)

    def _mark(self, decimal: str | None, usual_mark: str | None, is_int: bool = False) -> str:
        marks = self.marks()
        has_currency = self._first(lambda shape: shape.currency)  # it may be from another country
        if has_currency or (not is_int and self._unproven_group(usual_mark)):
            usual_mark = None
        mark = decimal or (marks.pop() if len(marks) == 1 else usual_mark)
        if mark is None and (three := self._first(lambda shape: "3" in shape.kind)):
            raise InputError(f"line {three.line}: {ambiguous_number(self.name, three.cell)}")
        return mark or "."

    def _decimals(self, decimal: str | None, usual: Conventions) -> Decision:
        """Amounts rarely have three decimals, so the mark of 1.800 is never assumed silently."""
        three = self._first(lambda shape: "3" in shape.kind)
        if decimal or usual.is_export or self.marks() or not three:
            return Decision("decimal", mark=self._mark(decimal, usual.mark))
        is_fraction = any(_MARKS.get(kind[:-1]) == usual.mark for kind in self.kinds())
        is_doubtful = (is_fraction and self._proves_grouping()) or (
            usual.mark == "." and usual.has_comma_amounts
        )
        mark = self._mark(None, None if is_doubtful else usual.mark)
        note = (
            f"column {self.name!r}: {three} is read with the decimal mark {mark!r}. To change "
            f"that, use {option('decimal')}"
        )
        return Decision("decimal", [note], mark)

    def notations(self, decision: Decision, options: ReadOptions) -> Iterator[Notation]:
        kinds = self.kinds()
        if decision.type in NUMBER_TYPES and (self.marks() or kinds & {"point3", "comma3"}):
            remedy = "" if self.marks() else f"Specify it with {option('decimal')}"
            yield Notation(self.name, "decimal mark", decision.mark, remedy)
        if decision.order and kinds & {"day2", "dotted"}:
            is_known = options.dates or self._first(lambda shape: shape.order)
            remedy = "" if is_known else f"Specify it with {option('dates')}"
            yield Notation(self.name, "order", decision.order, remedy)

    def _numbers(self, decimal: str | None, usual: Conventions) -> Decision:
        if strings := self._unsafe_numbers(decimal, usual.separator):
            return strings
        mark = self._mark(decimal, usual.mark)
        thousands = "comma3" if mark == "." else "point3"
        is_whole = all(
            shape.kind in ("integer", "long", thousands) or (shape.grouped and not shape.decimals)
            for shape in self.shapes
        )
        plain = self._is_plain() and not self.kinds() & {thousands, "special"}
        notes = [] if decimal else self._notation_notes(mark, thousands, usual.separator)
        padded = self._first(
            lambda shape: shape.padded and shape.decimals > 1 and shape.kind != thousands
        )
        return Decision(
            "int" if is_whole else "float",
            [*notes, *self._doubts()],
            mark,
            plain=plain and (is_whole or "long" not in self.kinds()),
            padded=padded if self.is_irregular() else None,
        )

    def _unsafe_numbers(self, decimal: str | None, separator: str) -> Decision | None:
        """Decide on strings if the cells look like numbers, but conversion may misread them."""
        marks = self.marks()
        if len(marks) > 1:
            return self._strings("it has both decimal points and decimal commas")
        marked = self._first(lambda shape: shape.kind in _MARKS)
        if decimal and marks - {decimal}:
            return self._strings(f"{marked} is not a number with the decimal mark {decimal!r}")
        may_be_list = separator == "," or (separator != ";" and self.is_irregular())
        if not decimal and marks == {","} and may_be_list and not self.is_certain():
            return self._strings_with_remedy(
                f"{marked} may be a list or a code. If it is a number, use "
                f"{option('decimal', ',')} or {types_option(self.name, 'float')}"
            )
        if not decimal and separator == "," and (group := self._unproven_group(".")):
            return self._strings_with_remedy(
                f"{group} may be a list or a code. If it is a number, specify the decimal mark "
                f"with {option('decimal', '.')} or {option('decimal', ',')}"
            )
        if self._collision:
            advice = types_option(self.name, "float")
            return self._strings_with_remedy(f"{self._collision}. To convert them, use {advice}")
        return None

    def _notation_notes(self, mark: str, thousands: str, separator: str) -> list[str]:
        """Report a notation other than 1234.5, and a decimal point that is only assumed."""
        if example := self._first(lambda shape: shape.grouped or shape.kind == thousands):
            notation = "thousands separators"
        elif mark == "," and (example := self._first(lambda shape: "comma" in shape.kind)):
            notation = "a decimal comma"
        elif separator != "," and not self.marks():
            example, notation = self._first(lambda shape: "3" in shape.kind), "a decimal point"
        if example is None:
            return []
        return [
            f"column {self.name!r}: {example} is read as a number with {notation}. To change that, "
            f"use {option('decimal')} or {types_option(self.name, 'string')}"
        ]

    def _doubts(self) -> list[str]:
        """Report numbers that may be something else."""
        name, notes = self.name, []
        if negative := self._first(lambda shape: shape.accounting):
            notes.append(
                f"column {name!r}: {negative} is read as a negative number. To keep the text, use "
                f"{types_option(name, 'string')}"
            )
        if serial := self._serial:
            notes.append(serial_note(name, serial.cell, f"line {serial.line}"))
        return notes

    def rounding_notes(self) -> list[str]:
        """Report a long number that has lost digits, whatever the type of the column."""
        rounded = self._first(lambda shape: shape.rounded)
        if "long" in self.kinds():  # among such integers, any notation with an exponent
            rounded = rounded or self._first(lambda shape: shape.exponent)
        if rounded is None:
            return []
        return [
            f"column {self.name!r}: {rounded.cell} in line {rounded.line} appears to have been "
            "rounded by a spreadsheet. To keep all digits, save the column as text or with number "
            "format 0"
        ]

    def _order(self, dates: str | None, usual_order: str | None) -> str:
        """Return the order of day and month."""
        order = next((shape.order for shape in self.shapes if shape.order), dates)
        unclear = ("day2",) if usual_order else ("day2", "dotted")
        if order is None and (example := self._first(lambda shape: shape.kind in unclear)):
            raise InputError(
                f"line {example.line}: {example.cell} in column {self.name!r} is ambiguous: it may "
                f"start with the day or the month. Use {either_order()}, or "
                f"{types_option(self.name, 'string')}"
            )
        return order or "dmy"

    def _dates(self, options: ReadOptions, usual_order: str | None) -> Decision:
        dates = options.dates
        type = "naive_time" if self._first(lambda shape: shape.timed) else "date"
        if len({shape.order for shape in self.shapes} - {""}) > 1:
            return self._strings("some of its dates start with the day and others with the month")
        if not dates and (short := self._first(lambda shape: shape.versionlike)):
            return self._strings_with_remedy(
                f"{short} may be a version. If it is a date, use {either_order()}"
            )
        order = self._order(dates, usual_order)
        if order == dates or self.kinds() == {"iso"}:
            return Decision(type, order=order)
        first = next(iter(self.shapes.values()))
        note = (
            f"column {self.name!r}: dates are converted to the type {type}, such as {first.cell!r}"
        )
        if proof := self._first(lambda shape: shape.order):
            note += f", in the order {order} because of {proof}"
            note += f", despite {option('dates', dates)}" if dates else ""
        elif "dotted" in self.kinds():
            note += f", with the day first. Use {option('dates', 'mdy')} if the month is first"
        note += f". To keep them as written, use {types_option(self.name, 'string')}"
        return Decision(type, [note], order=order)


def _is_comma_amount(cell: str) -> bool:
    return "," in cell and (shape := amount_shape(cell.strip())).kind == "comma" and shape.currency


def decide_all(
    columns: Sequence[Column], options: ReadOptions, separator: str, is_export: bool
) -> list[Decision]:
    """Decide the conversion of each column. Raises InputError if one is ambiguous.

    Ids are kept as they are written. An export has decimal points, whatever its delimiter.
    """
    has_exact_name = any(column.name == options.id_field for column in columns)

    def is_string(column: Column) -> bool:
        name, type = column.name, options.type_of(column.name)
        is_id = name in (ID, options.id_field) or (not has_exact_name and options.is_id(name))
        is_date = name in options.date_formats or (
            options.id_parts and column.kinds() <= {*DATES, "short", "time"}
        )
        if is_id and type == "auto" and not is_date:
            return not column.has_integer_ids(is_export or name == ID)
        return type == "string"

    converted = [each for each in columns if not is_string(each)]
    has_month_first = any(shape.order == "mdy" for each in converted for shape in each.shapes)
    usual = Conventions(
        "," if is_export else separator,
        "." if is_export else usual_mark(converted, separator),
        None if has_month_first else "dmy",
        any(column.has_comma_amounts for column in columns),
        is_export,
    )
    is_queue = is_export and {RECORD, "state"} <= {column.name for column in columns}

    def decide(column: Column) -> Decision:
        try:
            return Decision("string") if is_string(column) else column.decide(options, usual)
        except InputError:
            if not is_queue:
                raise
            return Decision("string")  # the record has the value

    return list(map(decide, columns))


def padding_notes(names: Sequence[str], decisions: Sequence[Decision]) -> list[str]:
    """Return one note for all columns that lose trailing zeros and may hold versions."""
    padded = {name: each.padded for name, each in zip(names, decisions) if each.padded}
    if not padded:
        return []
    first, *others = padded
    return [
        f"column {first!r}: {padded[first]} loses its trailing zeros"
        f"{f', as do numbers in {quoted(others)}' if others else ''}. For versions or codes, use "
        f"{types_option(first, 'string')}. For money, use {types_option(first, 'decimal')}"
    ]


def usual_mark(columns: Iterable[Column], separator: str) -> str | None:
    """Return the decimal mark for columns that fit both, or None if the file does not imply one.

    Spreadsheets write decimal points with the delimiter ',' and decimal commas with ';'. A column
    that may hold lists, codes or versions is no evidence. This mark alone never makes a
    separator one of thousands.
    """
    numeric = [column for column in columns if column.is_numeric()]
    marks = {mark for column in numeric for mark in column.marks()}
    if separator == "," and "," not in marks:
        return "."
    if len(marks) != 1:
        return None
    mark = marks.pop()
    for column in (column for column in numeric if column.marks()):
        has_decimals = any(shape.decimals for shape in column.shapes if shape.kind in _MARKS)
        is_likely = has_decimals and not column.is_irregular() and (mark == "." or separator == ";")
        if is_likely or column.is_certain():
            return mark
    return None
