"""Extracts the file to import from a zip archive."""

import io
import zlib
from contextlib import ExitStack
from zipfile import ZIP_DEFLATED, ZIP_STORED, BadZipFile, ZipFile, ZipInfo

from velocity.py.tools.formats.compressions import check_expansion, decompressed
from velocity.py.tools.formats.errors import CorruptInputError, InputError, not_found
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.streams import temporary_copy

MAGIC = (b"PK\x03\x04", b"PK\x05\x06")  # the second: without files
NAMES_SHOWN = 20  # in an error message
EXTRACT = "Extract the file first"

_ENCRYPTED = 1  # a bit of a member's flags
_CLUTTER = {"__macosx", ".ds_store", "thumbs.db", "desktop.ini"}


def extracted(
    file: io.BufferedReader, member: str | None, opened: ExitStack
) -> tuple[io.BufferedReader, str] | None:
    """Return a verified copy of a member and its name, or None for an Office document.

    `file` must be seekable. Without `member`, it must contain one file. `opened` closes the copy.
    """
    size = file.seek(0, io.SEEK_END)
    try:
        with ZipFile(file) as archive:
            if "_rels/.rels" in archive.namelist():
                file.seek(0)
                return None
            info = _selected(archive, member)
            _check_readable(info, size)
            with archive.open(info) as content:
                copy = temporary_copy(content, opened)
    except (BadZipFile, zlib.error, EOFError, ValueError, NotImplementedError) as error:
        raise CorruptInputError(f"the zip file is truncated or corrupt: {error!s:.200}") from None
    if decompressed(copy, info.filename) is not copy:  # the limits would multiply
        raise InputError(f"{info.filename!r:.200} in the zip archive is compressed too. {EXTRACT}")
    return copy, info.filename


def _selected(archive: ZipFile, member: str | None) -> ZipInfo:
    files = [each for each in archive.infolist() if not _is_clutter(each.filename)]
    names = [each.filename for each in files]
    if "mimetype" in names and "content.xml" in names:
        raise InputError("cannot import an OpenDocument file. Save the sheet as .xlsx or CSV")
    if member is not None:
        files = [each for each in files if each.filename == member]
        if not files:
            raise not_found("member", member, names[:NAMES_SHOWN])
    if not files:
        raise InputError("the zip archive contains no file")
    if len(files) > 1:
        listed = ", ".join(f"{each.filename!r:.200}" for each in files[:NAMES_SHOWN])
        more = ", ..." * (len(files) > NAMES_SHOWN)
        remedy = f"Select one with {option('member')}" if member is None else EXTRACT
        raise InputError(f"the zip archive contains {len(files)} files ({listed}{more}). {remedy}")
    return files[0]


def _is_clutter(name: str) -> bool:
    """Return whether a member is a directory, or was added by a file manager."""
    parts = name.lower().replace("\\", "/").split("/")
    return not parts[-1] or parts[-1].startswith("._") or not _CLUTTER.isdisjoint(parts)


def _check_readable(info: ZipInfo, archive_size: int) -> None:
    if not 0 <= info.header_offset < archive_size:
        raise BadZipFile("a member lies outside the file")
    if info.flag_bits & _ENCRYPTED:
        raise InputError(f"the zip archive is encrypted. {EXTRACT}")
    if info.compress_type not in (ZIP_STORED, ZIP_DEFLATED):  # zipfile cannot limit the others
        raise InputError(f"the zip archive uses a compression other than Deflate. {EXTRACT}")
    check_expansion(info.file_size, archive_size)  # zipfile stops at the declared size
