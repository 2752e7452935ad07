"""Recognizes common files that import cannot read, to report what they are."""

from __future__ import annotations

from velocity.py.formats.errors import InputError

_MAGIC = {
    b"\xd0\xcf\x11\xe0": "a legacy Excel or Word file. Save the sheet as .xlsx or CSV",
    b"\x6d\xe2\x99\x81": "a mongodump archive. Dump without --archive and import a .bson file",
    b"\x89PNG": "a PNG image",
    b"%PDF": "a PDF. Export the data from its original source instead",
}
_TAR = (b"ustar\0", b"ustar  \0")
_HTML = (b"<!doctype html", b"<html", b"<table")


def reject_unsupported(start: bytes, guessed: bool) -> None:
    """Raise InputError if `start`, the first bytes, belong to an unsupported file type.

    HTML is rejected only if `guessed`: the user specified neither format nor encoding.
    """
    for magic, what in _MAGIC.items():
        if start.startswith(magic):
            raise InputError(f"cannot import {what}")
    if start.startswith(_TAR, 257):
        raise InputError("tar archives are not supported. Extract the file first")
    if guessed and start.lstrip(b"\xef\xbb\xbf \t\r\n").lower().startswith(_HTML):
        raise InputError(
            "cannot import a web page (HTML). Download the data file again, or open the page in a "
            "spreadsheet program and save it as CSV"
        )
