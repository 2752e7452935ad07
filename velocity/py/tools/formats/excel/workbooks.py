"""The parts of an xlsx file (ECMA-376): its sheets, strings, number formats and stored cells.

openpyxl's streaming reader is not used. It omits merged ranges and rows that are out of order,
corrupts escaped text, and has no limits. Nor is python-calamine, which omits number formats, rounds
long integers, and allocates the whole rectangle around a sheet's cells.
"""

import posixpath
import re
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from typing import IO, NamedTuple
from xml.parsers import expat
from zipfile import ZIP_DEFLATED, ZIP_STORED, BadZipFile, ZipFile, ZipInfo

from velocity.py.tools.formats.errors import CorruptInputError, InputError
from velocity.py.tools.formats.limits import DOCUMENT_MAX, too_large
from velocity.py.tools.formats.streams import CHUNK

AUTHOR = "VelocityDB export"  # of the last change, until a spreadsheet program saves the file
CELL_MAX = 32_767  # characters per cell
ROWS_MAX = 1 << 20  # per sheet, including the header
COLUMNS_MAX = 1 << 14
RATIO_MAX = 100  # of a part's size to its compressed size
RATIO_FROM = 1 << 24  # bytes of a part, below which any ratio is accepted
STRINGS_MAX = 1 << 29  # bytes of the part with the shared strings, which are held in memory

_DEPTH_MAX = 64  # of XML elements
_ESCAPE = re.compile("_x([0-9A-Fa-f]{4})_")
_REFERENCE = re.compile(r"\$?([A-Za-z]{1,3})\$?([0-9]{1,7})")


class Element(NamedTuple):
    name: str
    parent: str
    attributes: dict[str, str]
    text: str


class Cell(NamedTuple):
    kind: str  # "s": string, "n": number, "b": boolean, "d": ISO 8601, "e": error
    text: str | None  # None for a formula that has not been calculated
    style: int


class _Content:
    """The children of a cell. If it has both a value and an inline string, its type selects one."""

    def __init__(self) -> None:
        self.value: str | None = None
        self.runs: list[str] = []  # of the inline string
        self.has_string = self.is_formula = False

    def add(self, name: str, parent: str, text: str) -> int:
        """Record an element, and return the number of characters that are kept."""
        if _is_run(name, parent):
            self.runs.append(text)
            return len(text)
        if parent != "c":
            return 0
        if name == "v" and self.value is None:
            self.value = text
            return len(text)
        self.has_string |= name == "is"
        self.is_formula |= name == "f"
        return 0


def _is_run(name: str, parent: str) -> bool:
    """Return whether an element has visible text of a string, unlike a pronunciation."""
    return name == "t" and parent in ("is", "si", "r")


class Range(NamedTuple):
    top: int
    left: int
    bottom: int
    name: str  # such as A2:A5


@contextmanager
def reporting_corruption() -> Iterator[None]:
    """Convert the errors of reading a workbook to CorruptInputError."""
    try:
        yield
    except (
        BadZipFile, zlib.error, expat.ExpatError, EOFError, OSError, LookupError, ValueError,
        RuntimeError, OverflowError,
    ) as error:  # fmt: skip
        raise CorruptInputError(f"the xlsx file is truncated or corrupt: {error!s:.200}") from None


def expands_too_much(part: ZipInfo) -> bool:
    return part.file_size > max(RATIO_FROM, part.compress_size * RATIO_MAX)


class Workbook:
    """An xlsx file. Use it inside `reporting_corruption`."""

    def __init__(self, file: IO[bytes]) -> None:
        self._archive = ZipFile(file)
        self._parts = {each.filename.lower(): each for each in self._archive.infolist()}
        package = dict(self._relationships("").values())
        if "workbook" not in (main := package.get("officeDocument", "")) or main.endswith(".bin"):
            raise InputError("the file is not an Excel workbook in the format .xlsx")
        related = self._relationships(main)
        self.sheets: dict[str, str] = {}  # the part of each sheet that has cells, unlike a chart
        self.titles: list[str] = []  # of all sheets
        self.starts_in_1904 = False
        for name, _, attributes, _ in self._elements(main):
            if name == "sheet":
                ids = [value for key, value in attributes.items() if key.endswith(" id")]
                kind, part = related[ids[0]]
                self.titles.append(attributes["name"])
                if kind == "worksheet":
                    self.sheets[_unescaped(attributes["name"])] = part
            elif name == "workbookPr":
                self.starts_in_1904 |= attributes.get("date1904") in ("1", "true")
        parts = dict(related.values())
        self._strings = self._shared_strings(parts.get("sharedStrings"))
        self.formats = self._formats(parts.get("styles"))  # a code or a built-in id for each style
        self.is_export = any(
            (each.name, each.text) == ("lastModifiedBy", AUTHOR)
            for each in self._elements(package.get("core-properties"))
        )

    def rows(self, sheet: str) -> Iterator[tuple[int, dict[int, Cell]]]:
        """Yield the number of each row that has values, and its cells by column number."""
        cells: dict[int, Cell] = {}
        content = _Content()
        number = column = size = 0
        for name, parent, attributes, text in self._elements(self.sheets[sheet]):
            if name in ("v", "t", "is", "f"):
                size += content.add(name, parent, text)
                if size > DOCUMENT_MAX:
                    raise CorruptInputError(str(too_large()))
            elif name == "c":
                column = _position(attributes["r"])[1] if "r" in attributes else column + 1
                if column in cells or column > COLUMNS_MAX:
                    raise ValueError(f"a row has column {column} twice, or too many columns")
                if cell := self._cell(attributes, content):
                    cells[column] = cell
                content = _Content()
            elif name == "row" and parent == "sheetData":
                number = int(float(attributes.get("r", number + 1)))
                if not 0 < number <= ROWS_MAX:
                    raise ValueError(f"a sheet has at most {ROWS_MAX:,} rows, got row {number}")
                if cells:
                    yield number, cells
                cells, column, size = {}, 0, 0

    def merged_ranges(self, sheet: str) -> list[Range]:
        """Return the ranges of merged cells, ordered by their first row."""
        ranges = []
        for name in self._references(sheet, "mergeCell"):
            first, _, last = name.partition(":")
            ranges.append(Range(*_position(first), _position(last or first)[0], name))
        return sorted(ranges)

    def first_link(self, sheet: str) -> str | None:
        """Return the first cell that has a hyperlink."""
        return next(self._references(sheet, "hyperlink"), None)

    def has_comments(self, sheet: str) -> bool:
        return "comments" in dict(self._relationships(self.sheets[sheet]).values())

    def _references(self, sheet: str, element: str) -> Iterator[str]:
        """Yield the cells that the elements with this name refer to. Most sheets have none, which
        a search shows much faster than a parser."""
        part, end = self.sheets[sheet], b""
        for chunk in self._chunks(part):
            if element.encode() in end + chunk or b"\0" in chunk:  # UTF-16
                return (e.attributes["ref"] for e in self._elements(part) if e.name == element)
            end = chunk[-len(element) :]
        return iter(())

    def _cell(self, attributes: dict[str, str], content: _Content) -> Cell | None:
        kind, style = attributes.get("t", "n"), int(attributes.get("s") or 0)
        text = content.value
        if self.is_export and kind == "inlineStr" and not content.has_string:
            return Cell("s", "", style)  # an export has no cell for a null
        if content.has_string and (kind == "inlineStr" or not text):
            kind, text = "inlineStr", "".join(content.runs)
        if text is not None and kind in ("str", "inlineStr"):
            text = _unescaped(text)
            return Cell("s", text, style) if text else None
        if not (text := (text or "").strip()):
            return Cell(kind, None, style) if content.is_formula else None
        if kind == "s":
            if text.startswith("-"):
                raise ValueError(f"invalid index of a string: {text}")
            text = self._strings[int(text)]
        return Cell(kind, text, style) if text else None

    def _shared_strings(self, part: str | None) -> list[str]:
        if part and self._parts[part.lower()].file_size > STRINGS_MAX:
            raise InputError(
                f"the strings of a workbook must take at most {STRINGS_MAX >> 20} MiB. Save the "
                "sheet as CSV"
            )
        strings, pieces = [], []
        for name, parent, _, text in self._elements(part):
            if _is_run(name, parent):
                pieces.append(text)
            elif name == "si":
                strings.append(_unescaped("".join(pieces)))
                pieces.clear()
        return strings

    def _formats(self, part: str | None) -> list[str | int]:
        codes, ids = {}, []
        for name, parent, attributes, _ in self._elements(part):
            if (parent, name) == ("numFmts", "numFmt"):
                codes[int(attributes["numFmtId"])] = attributes["formatCode"]
            elif (parent, name) == ("cellXfs", "xf"):
                ids.append(int(attributes.get("numFmtId", 0)))
        return [codes.get(id, id) for id in ids]

    def _relationships(self, part: str) -> dict[str, tuple[str, str]]:
        """Return the kind and the name of each part that `part` refers to, by id."""
        directory, name = posixpath.split(part)
        listing = posixpath.join(directory, "_rels", f"{name}.rels")
        if listing.lower() not in self._parts:
            return {}
        return {
            attributes["Id"]: (
                attributes["Type"].rpartition("/")[2],
                posixpath.normpath(posixpath.join("/", directory, attributes["Target"]))[1:],
            )
            for name, _, attributes, _ in self._elements(listing)
            if name == "Relationship"
        }

    def _chunks(self, part: str) -> Iterator[bytes]:
        info = self._parts.get(part.lower())
        if info is None or info.compress_type not in (ZIP_STORED, ZIP_DEFLATED):
            raise ValueError(f"{part} is missing, or has an unsupported compression")
        if expands_too_much(info):
            raise CorruptInputError(
                f"the xlsx file is too large: {part} expands to {info.file_size >> 20:,} MiB, more "
                f"than {RATIO_MAX} times its compressed size"
            )
        with self._archive.open(info) as file:
            while chunk := file.read(CHUNK):
                yield chunk

    def _elements(self, part: str | None) -> Iterator[Element]:
        """Yield each XML element after its children. An absent part has none."""
        if part is None:
            return
        parser = _Parser()
        for chunk in self._chunks(part):
            yield from parser.feed(chunk)
        yield from parser.feed(b"")


class _Parser:
    """Parses XML without building a tree."""

    def __init__(self) -> None:
        self._open: list[tuple[str, dict[str, str]]] = [("", {})]
        self._text: list[str] = []
        self._closed: list[Element] = []
        self._expat = expat.ParserCreate(namespace_separator=" ")
        self._expat.buffer_text = True
        self._expat.StartElementHandler = self._start
        self._expat.EndElementHandler = self._end
        self._expat.CharacterDataHandler = self._text.append
        self._expat.StartDoctypeDeclHandler = self._doctype

    def feed(self, chunk: bytes) -> list[Element]:
        """Return the elements that end in a chunk. The last chunk is empty."""
        self._closed = []
        self._expat.Parse(chunk, not chunk)
        if sum(map(len, self._text)) > DOCUMENT_MAX:
            raise CorruptInputError(str(too_large()))
        return self._closed

    def _start(self, name: str, attributes: dict[str, str]) -> None:
        if len(self._open) > _DEPTH_MAX:
            raise ValueError("the XML is nested too deeply")
        self._open.append((name.rpartition(" ")[2], attributes))
        self._text.clear()

    def _end(self, _: str) -> None:
        name, attributes = self._open.pop()
        self._closed.append(Element(name, self._open[-1][0], attributes, "".join(self._text)))
        self._text.clear()

    def _doctype(self, *_: object) -> None:
        raise ValueError("the XML has a document type, whose entities could expand without limit")


def cell_name(row: int, column: int) -> str:
    from openpyxl.utils import get_column_letter

    return f"{get_column_letter(column)}{row}"


def _position(reference: str) -> tuple[int, int]:
    """Return the numbers of the row and the column of a reference such as B7."""
    found = _REFERENCE.fullmatch(reference)
    if not found:
        raise ValueError(f"invalid cell reference {reference!r}")
    column = 0
    for letter in found[1].upper():
        column = column * 26 + ord(letter) - ord("A") + 1
    return int(found[2]), column


def _unescaped(text: str) -> str:
    """Decode _x000D_, the notation for a UTF-16 code unit that XML cannot hold."""
    if "_x" not in text:
        return text
    units = _ESCAPE.sub(lambda found: chr(int(found[1], 16)), text)
    return units.encode("utf-16", "surrogatepass").decode("utf-16", "surrogatepass")
