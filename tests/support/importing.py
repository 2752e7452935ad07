"""Runs `velocity import` in this process, and returns what it stored and reported."""

import io
import shlex
import tempfile
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from typing import NamedTuple

import pytest

import velocity
from velocity.py.tools.cli import main


class Outcome(NamedTuple):
    code: int
    documents: dict | None  # by id; None if no database was created
    messages: str

    @property
    def rows(self):
        return list(self.documents.values())

    def column(self, name):
        return [row[name] for row in self.rows]


def file_of(rows, format):
    """Return the content of a csv, xlsx, parquet or arrow file with these rows."""
    if format == "csv":
        return "".join(",".join(str(cell or "") for cell in row) + "\n" for row in rows)
    if format in ("parquet", "arrow"):
        pyarrow, file = pytest.importorskip("pyarrow"), io.BytesIO()
        table = pyarrow.table(list(map(pyarrow.array, zip(*rows[1:]))), rows[0])
        if format == "parquet":
            pytest.importorskip("pyarrow.parquet").write_table(table, file)
        else:
            pytest.importorskip("pyarrow.feather").write_feather(table, file)
        return file.getvalue()
    book, file = pytest.importorskip("openpyxl").Workbook(), io.BytesIO()
    for row in rows:
        book.active.append(row)
    book.save(file)
    return file.getvalue()


def run(*arguments):
    """Return the exit code and the standard error of a command."""
    errors = io.StringIO()
    with redirect_stdout(io.StringIO()), redirect_stderr(errors):
        try:
            code = main([str(each) for each in arguments])
        except SystemExit as exit:
            code = exit.code
    return code, errors.getvalue()


def imported(parent, content, options="", name="file.csv"):
    """Import a string or bytes into a new database below `parent`, by default with --auto-id."""
    words = shlex.split(options) if isinstance(options, str) else options
    ids = [] if "--id-field" in words else ["--auto-id"]
    folder = Path(tempfile.mkdtemp(dir=parent))
    (folder / name).write_bytes(content if isinstance(content, bytes) else content.encode())
    code, messages = run("import", folder / name, "-d", folder / "data", "-c", "t", *words, *ids)
    if not (folder / "data").exists():
        return Outcome(code, None, messages)
    with velocity.open(folder / "data", read_only=True) as db:
        found = db["t"].scan() if "t" in db else ()
        return Outcome(code, {each.id: each.fields for each in found}, messages)
