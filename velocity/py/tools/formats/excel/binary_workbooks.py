"""The sheets, number formats and stored cells of an xls file (up to Excel 2003), through xlrd."""

import io
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from typing import IO, Any

from velocity.py.tools.formats.errors import CorruptInputError, InputError, library
from velocity.py.tools.formats.excel.workbooks import Cell, Range, cell_name

SIZE_MAX = 1 << 27  # bytes of a file, which is held in memory
LINKED_MAX = 1 << 20  # cells with hyperlinks

_COMPOUND = b"\xd0\xcf\x11\xe0"  # the container of Office 97 documents
_BARE = (b"\t\0\4\0", b"\t\2\6\0", b"\t\4\6\0", b"\t\x08\x08\0", b"\t\x08\x10\0")  # first records
_RECORD = struct.Struct("<HH")  # type and size
_PASSWORD, _STRINGS, _LINK = 0x2F, 0xFC, 0x1B8  # record types
_ENCRYPTED = "the workbook is encrypted. Save it without a password"


def is_xls(start: bytes, extension: str) -> bool:
    return start.startswith(_COMPOUND) or (extension == "xls" and start.startswith(_BARE))


class BinaryWorkbook:
    """An xls file, with the interface of Workbook. One sheet is in memory at a time."""

    is_export = False

    def __init__(self, file: IO[bytes]) -> None:
        self._xlrd = library("xlrd", "reading an .xls file")
        data = file.read(SIZE_MAX + 1)
        if len(data) > SIZE_MAX:
            raise InputError(
                f"an .xls file must be at most {SIZE_MAX >> 20} MiB. Save it as .xlsx or CSV"
            )
        with _reporting_corruption():
            records = _records(self._xlrd, data) if data.startswith(_COMPOUND) else data
            _check_records(records)
            self._book = book = self._xlrd.open_workbook(
                file_contents=records,
                logfile=io.StringIO(),
                formatting_info=True,
                on_demand=True,
                ragged_rows=True,
            )
        self.sheets: list[str] = book.sheet_names()
        self.starts_in_1904 = bool(book.datemode)
        codes = {key: each.format_str for key, each in book.format_map.items()}
        self.formats = [codes.get(each.format_key) or each.format_key for each in book.xf_list]
        self._loaded: str | None = None

    def rows(self, sheet: str) -> Iterator[tuple[int, dict[int, Cell]]]:
        loaded = self._sheet(sheet)
        with _reporting_corruption():
            for row in range(loaded.nrows):
                used = [at for at, value in enumerate(loaded.row_values(row)) if value != ""]
                if used:
                    yield row + 1, {at + 1: self._cell(loaded.cell(row, at)) for at in used}

    def merged_ranges(self, sheet: str) -> list[Range]:
        return sorted(
            Range(top + 1, left + 1, end, f"{cell_name(top + 1, left + 1)}:{cell_name(end, right)}")
            for top, end, left, right in self._sheet(sheet).merged_cells
        )

    def first_link(self, sheet: str) -> str | None:
        links = self._sheet(sheet).hyperlink_list
        return cell_name(links[0].frowx + 1, links[0].fcolx + 1) if links else None

    def has_comments(self, sheet: str) -> bool:
        return bool(self._sheet(sheet).cell_note_map)

    def _sheet(self, name: str) -> Any:
        if self._book.on_demand and self._loaded not in (None, name):
            self._book.unload_sheet(self._loaded)
        self._loaded = name
        with _reporting_corruption():
            return self._book.sheet_by_name(name)

    def _cell(self, cell: Any) -> Cell:
        xlrd = self._xlrd
        if cell.ctype == xlrd.XL_CELL_TEXT:
            return Cell("s", cell.value, cell.xf_index)
        if cell.ctype == xlrd.XL_CELL_ERROR:
            return Cell("e", xlrd.error_text_from_code[cell.value], cell.xf_index)
        kind = "b" if cell.ctype == xlrd.XL_CELL_BOOLEAN else "n"
        return Cell(kind, repr(cell.value).removesuffix(".0"), cell.xf_index)


@contextmanager
def _reporting_corruption() -> Iterator[None]:
    try:
        yield
    except InputError, MemoryError:
        raise
    except Exception as error:  # xlrd validates little, so any type of error occurs
        reason = str(error) or "invalid structure"
        raise CorruptInputError(f"the xls file is truncated or corrupt: {reason:.200}") from None


def _records(xlrd: Any, data: bytes) -> bytes:
    """Return the workbook in a compound file."""
    container = xlrd.compdoc.CompDoc(data, io.StringIO())
    entries = {container.dirlist[at].name.lower(): at for at in container.dirlist[0].children[::-1]}
    if "encryptedpackage" in entries:  # an xlsx file with a password
        raise InputError(_ENCRYPTED)
    name = "workbook" if "workbook" in entries else "book"
    if name not in entries:
        raise InputError("cannot import an Office document that is not an Excel workbook")
    entry = container.dirlist[entries[name]]
    sector, seen = entry.first_SID, set()
    while entry.tot_size < container.min_size_std_stream and sector >= 0:
        if sector in seen:  # xlrd would follow it for ever
            raise ValueError("its sectors form a cycle")
        seen.add(sector)
        sector = container.SSAT[sector]
    records: bytes = container.get_named_stream(name)
    if len(records) < entry.tot_size or not records.startswith(b"\t"):
        raise EOFError("the workbook is incomplete")
    return records


def _check_records(records: bytes) -> None:
    """Reject encryption, and the counts for which xlrd would allocate memory without a limit."""
    at = linked = 0
    while at + _RECORD.size <= len(records):
        kind, size = _RECORD.unpack_from(records, at)
        at += _RECORD.size
        if kind == _PASSWORD:
            raise InputError(_ENCRYPTED)
        if kind == _STRINGS and 3 * struct.unpack_from("<4xI", records, at)[0] > len(records):
            raise ValueError("it declares more strings than it can hold")
        if kind == _LINK:
            top, bottom, left, right = struct.unpack_from("<4H", records, at)
            linked += (abs(bottom - top) + 1) * (abs(right - left) + 1)
            if linked > LINKED_MAX:
                raise InputError(
                    f"an .xls file must have at most {LINKED_MAX:,} cells with hyperlinks. Save "
                    "it as .xlsx or CSV"
                )
        at += size
