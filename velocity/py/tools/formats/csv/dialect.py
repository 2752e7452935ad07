"""Detects how a delimited file separates and quotes its cells."""

import csv
import io
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from velocity.py.language.id_field import ID
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.tabular.cells import guarded

SAMPLE = 1 << 16  # characters from which the delimiter is detected

_SEPARATORS = {",": "a comma", ";": "a semicolon", "\t": "a tab", "|": "a vertical bar"}
_DECLARED = re.compile(r'"?sep=([^\r\n])"?[ ,;\t]*(?:[\r\n]|$)', re.IGNORECASE)  # for Excel
_SPECIAL = re.compile(r'^ |[,\t"\r\n]')
_FIRST_CELL = re.compile(r'(?:"([^"]*(?:""[^"]*)*)"|([^,\t\r\n]*))(,(?! )|[\t\r\n]|$)')


class Dialect(NamedTuple):
    separator: str
    quote: str = '"'
    spaced: bool = False  # spaces after a delimiter are skipped
    escape: str = ""  # within a quoted cell, it precedes a quote or itself

    def reader(self, lines: Iterable[str], strict: bool = True, nulls: bool = False) -> Any:
        """With `nulls`, an empty cell that could be in quotes and is not becomes None."""
        quoting: Any = csv.QUOTE_NOTNULL if nulls else csv.QUOTE_MINIMAL
        return csv.reader(
            self._unescaped(lines) if self.escape else lines,
            delimiter=self.separator,
            quotechar=self.quote or None,
            quoting=quoting if self.quote else csv.QUOTE_NONE,
            skipinitialspace=self.spaced,
            strict=strict,
        )

    def _unescaped(self, lines: Iterable[str]) -> Iterator[str]:
        """Rewrite escaped quotes as doubled ones.

        The csv module's own option would remove the character everywhere, as from a Windows path.
        """
        quote, escape = re.escape(self.quote), re.escape(self.escape)
        before = re.escape(self.separator + " " * self.spaced)
        content = f"(?:[^{quote}{escape}]+|{escape}.?|{quote}{quote})*"
        cell = re.compile(f"(?<![^{before}]){quote}({content})({quote}?)", re.DOTALL)
        escaped = re.compile(f"{escape}([{quote}{escape}])")
        plain = {self.quote: 2 * self.quote, self.escape: self.escape}
        is_open = False

        def rewritten(found: re.Match[str]) -> str:
            nonlocal is_open
            is_open = not found[2]
            return self.quote + escaped.sub(lambda each: plain[each[1]], found[1]) + found[2]

        for line in lines:
            opening = self.quote * is_open  # the line continues a cell
            yield cell.sub(rewritten, opening + line)[len(opening) :]


def declared_separator(sample: str) -> str | None:
    """Return the delimiter that a first line such as sep=; declares."""
    return found[1] if (found := _DECLARED.match(sample)) else None


def export_separator(start: bytes, options: ReadOptions) -> str | None:
    """Return the delimiter if the file begins like one that export writes, else None.

    The first cell of an export is _id, or a byte-order mark and the quoted name of the id field.
    Nothing is guessed in such a file: its first row is the header, and no row is skipped.
    """
    text = start.decode("utf-8", "replace")
    found = _FIRST_CELL.match(text.removeprefix("\ufeff"))
    if found is None:
        return None
    names = [options.id_field, f"'{options.id_field}"] if text.startswith('\ufeff"') else []
    if (found[2] or (found[1] or "").replace('""', '"')) not in (ID, *names):
        return None
    return found[3].strip("\r\n") or ("\t" if options.format == "tsv" else ",")


def header_line(names: Sequence[str], separator: str) -> str:
    """Return the first line of an export. An id field other than _id is quoted, which marks it."""
    return separator.join(
        enclosed(name) if _SPECIAL.search(name) or (at == 0 and name != ID) else name
        for at, name in enumerate(map(guarded, names))
    )


def enclosed(cell: str) -> str:
    """Return a cell in quotes."""
    return '"' + cell.replace('"', '""') + '"'


def detect(sample: str, options: ReadOptions, notes: list[str]) -> Dialect:
    """Return the dialect of a file that begins with `sample`. Raises InputError if ambiguous."""
    quote = '"' if options.quote is None else options.quote
    escape = options.escape if quote and options.escape and options.escape != quote else ""
    usual = "\t" if options.format == "tsv" else ","
    separator = options.separator or usual
    if options.guess and not options.separator and not (usual == "\t" and usual in sample):
        separator = _separator(sample, Dialect(usual, quote, escape=escape))
        if separator != "," and separator != usual:
            notes.append(
                f"the delimiter is {_SEPARATORS[separator]}. Use {option('separator')} to change it"
            )
    if separator == quote:
        raise InputError(f"the delimiter and the quote must differ, got {quote!r} for both")
    spaced, quoted = sample.count(f"{separator} "), sample.count(f'{separator}"')
    is_spaced = options.guess and 0 < spaced == sample.count(separator) - quoted
    if is_spaced and separator != " ":
        notes.append(
            f"spaces after the delimiters are skipped. Use {option('no_guess', True)} to keep them"
        )
    return Dialect(separator, quote, is_spaced or separator == " ", escape)


def separates(sample: str) -> bool:
    """Return whether the text looks like a delimited table."""
    return any(_widths(_complete_lines(sample), Dialect(each))[0] > 1 for each in _SEPARATORS)


def _separator(sample: str, dialect: Dialect) -> str:
    """Detect the delimiter: that of the header which gives the most rows the same width."""
    sample = _complete_lines(sample)
    bare = _without_quoted_cells(sample, dialect.quote)
    possible = _of_header(bare, [each for each in _SEPARATORS if each != dialect.quote])
    fits = {each: _widths(sample, dialect._replace(separator=each)) for each in possible}
    shares = {each: share for each, (width, share) in fits.items() if width > 1}
    likely = [each for each, share in shares.items() if share == max(shares.values())]
    if len(likely) > 1:
        choices = " or ".join(_SEPARATORS[each] for each in likely)
        raise InputError(f"the delimiter may be {choices}. Specify it with {option('separator')}")
    if not likely and _is_aligned(sample):
        raise InputError(
            f"the columns may be separated by spaces. If so, use {option('separator', ' ')}. If "
            f"the file has one column, use {option('separator', ',')}"
        )
    first = bare.lstrip().partition("\n")[0]  # most rows may lack their last cells
    return likely[0] if likely else max(fits, key=first.count, default=dialect.separator)


def _complete_lines(sample: str) -> str:
    lines, end, _ = sample.rpartition("\n")
    return lines + end if lines and len(sample) >= SAMPLE else sample


def _without_quoted_cells(sample: str, quote: str) -> str:
    """Replace each cell in quotes by one letter, whichever delimiters surround it."""
    if not quote:
        return sample
    q, ends = re.escape(quote), re.escape("".join(_SEPARATORS)) + r"\r\n"
    return re.sub(f"(?<![^{ends} ]){q}(?:[^{q}]|{q}{q})*+{q}(?![^{ends}])", "x", sample)


def _of_header(sample: str, separators: list[str]) -> list[str]:
    """Return the delimiters that may occur in the header, above which there may be titles.

    A character that first occurs in a row of another delimiter's table is part of a cell.
    """
    lines = [line for line in re.split("[\r\n]", sample) if line.strip()]
    rows = {each: {at for at, line in enumerate(lines) if each in line} for each in separators}
    tables = [found for found in rows.values() if 2 * len(found) > len(lines)]
    return [
        each
        for each, found in rows.items()
        if found and not any(min(table) < min(found) and min(found) in table for table in tables)
    ]


def _is_aligned(sample: str) -> bool:
    """Return whether all rows have the same number of words. Two words may be a person's name."""
    words = [len(line.split()) for line in sample.split("\n")[:-1] if line.strip()]
    return len(words) > 1 and min(words) == max(words) > 2


def _widths(sample: str, dialect: Dialect) -> tuple[int, float]:
    """Return the most common number of cells per row, and the fraction of rows that have it."""
    rows = dialect.reader(io.StringIO(sample, newline=""), strict=False)
    widths = Counter(len(cells) for cells in rows if any(map(str.strip, cells)))
    if not widths:
        return 1, 0
    width, count = max(widths.items(), key=lambda each: (each[1], each[0]))
    return width, count / widths.total()
