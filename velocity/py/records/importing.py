"""The options and the result of an import."""

import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import tzinfo
from typing import Literal, TypedDict

from velocity._core.plurals import counted

Paths = str | os.PathLike[str] | Iterable[str | os.PathLike[str]]


class ImportOptions(TypedDict, total=False):
    """The keyword arguments of `Collection.import_file`, which are those of `velocity import`.

    Attributes:
        id_field: The column that holds the ids, or several, whose values are joined with `:`.
        auto_id: Generate the ids. Without it or `id_field`, the file must have export records.
        types: The type of each named column, such as `{"amount": "decimal"}`, or of all columns.
        rename: The new name of each named column.
        null: The cells to import as `None`.
        decimal: The decimal mark.
        dates: The order of day and month.
        date_format: A `strptime` format for each named column, or for all that fit it.
        timezone: The time zone of times without a UTC offset, such as `"Europe/Oslo"`.
        nest: Import names such as `address.city` as nested fields.
        clean: Trim strings, and normalize their spaces and accents.
        insert_only: Skip documents whose id exists.
        on_error: Whether an invalid document stops the import or is skipped.
        skip: The number of documents to skip at the beginning.
        dry_run: Validate the file and return the report, without storing anything.
        format: The file format, such as `"csv"`.
        table: The Excel sheet, SQLite table or nested list to read.
        member: The file to read from a zip archive.
        encoding: The text encoding.
        separator: The field delimiter.
        quote: The character that encloses cells, or `"none"`.
        escape: The character that precedes a quote within a quoted cell.
        header: The column names, for a file without a header.
        header_row: The line or row of the header, counted from 1.
        range: The cells of the table, such as `"B3:F20"`.
        skip_footer: The number of lines or rows to skip at the end.
        no_guess: Use the first row as the header, keep all other rows, and infer no types.
    """

    id_field: str | Sequence[str]
    auto_id: bool
    types: str | Mapping[str, str]
    rename: Mapping[str, str]
    null: str | Sequence[str]
    decimal: Literal[",", "."]
    dates: Literal["dmy", "mdy"]
    date_format: str | Mapping[str, str]
    timezone: str | tzinfo
    nest: bool
    clean: bool
    insert_only: bool
    on_error: Literal["stop", "skip"]
    skip: int
    dry_run: bool
    format: str
    table: str
    member: str
    encoding: str
    separator: str
    quote: str
    escape: str
    header: Sequence[str]
    header_row: int
    range: str
    skip_footer: int
    no_guess: bool


@dataclass(frozen=True)
class ImportColumn:
    """One column of an import's plan.

    Attributes:
        name: Its name in the file.
        field: Its name in the documents.
        type: The type of its values, such as `"decimal"`, or `"int or string"` if they differ.
        origin: The source of that type: an `"option"`, the collection's `"model"`, `"schema"` or
            stored `"documents"`, or the file's `"data"`.
        example: The beginning of its first value after conversion, as text.
    """

    name: str
    field: str
    type: str
    origin: str
    example: str


@dataclass(frozen=True)
class ImportReport:
    """The result of `Collection.import_file`. Print it for a summary.

    Attributes:
        documents: The number of documents that were stored, or would be in a dry run.
        replaced: The number of those that replaced an existing document.
        repeated: The number of `invalid` documents whose id occurred earlier in the input.
        skipped: The number of documents that had expired, or whose id existed with `insert_only`.
        invalid: The number of documents that `on_error="skip"` left out.
        errors: The positions and problems of the first 20 of them.
        columns: The plan of the first 1,000 columns. Export records have none.
        notes: The decisions of the import, with the options that change them.
        dry_run: Whether it was a dry run.
    """

    documents: int
    replaced: int
    repeated: int
    skipped: int
    invalid: int
    errors: list[str]
    columns: list[ImportColumn]
    notes: list[str]
    dry_run: bool

    def __str__(self) -> str:
        documents = counted(self.documents, "documents", separator="")
        count = f"{documents} {'would be ' if self.dry_run else ''}imported"
        columns = [f"  {each.field}: {each.type} (from the {each.origin})" for each in self.columns]
        return "\n".join([count, *columns, *self.errors, *self.notes])

    def _repr_html_(self) -> str:
        from html import escape

        return f"<pre>{escape(str(self))}</pre>"
