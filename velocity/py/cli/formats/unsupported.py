"""Recognizes common files that import cannot read, to report what they are."""

from __future__ import annotations

from velocity.py.cli.common.errors import InputError

_MAGIC = {
    b"\xd0\xcf\x11\xe0": "an old Excel or Word file: save the sheet as .xlsx or CSV",
    b"\x6d\xe2\x99\x81": "an archive of mongodump: dump without --archive, import a .bson file",
    b"\x89PNG": "a picture",
    b"%PDF": "a PDF: export the data themselves from where it comes",
}
_HTML = (b"<!doctype html", b"<html", b"<table")


def reject_unsupported(start: bytes, guessed: bool) -> None:
    """Raise InputError if `start`, the first bytes, belong to an unsupported file type.

    HTML is rejected only if `guessed`: the user specified neither format nor encoding.
    """
    for magic, what in _MAGIC.items():
        if start.startswith(magic):
            raise InputError(f"the file is {what}")
    if guessed and start.lstrip(b"\xef\xbb\xbf \t\r\n").lower().startswith(_HTML):
        raise InputError(
            "the file is a web page (HTML), not the data: download them again, or open the page in "
            "a spreadsheet and save it as CSV"
        )
