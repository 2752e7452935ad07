"""Opens a file for import, as text where it is text."""

from __future__ import annotations

import codecs
import io
import json
import lzma
import shutil
import tempfile
import zlib
from contextlib import ExitStack
from typing import IO, cast

from velocity.py.cli.common import InputError
from velocity.py.extras import missing_extra

CHUNK = 1 << 16  # bytes read at a time
FENCED_MAX = 1 << 26  # bytes of what is copied from a chat

_DAMAGE: tuple[type[Exception], ...] = (EOFError, OSError, zlib.error, lzma.LZMAError)


def needs(option: str, package: str, extra: str = "files") -> InputError:
    """What to say where a library is not installed."""
    return InputError(missing_extra(option, package, extra))


def start_of(file: io.BufferedReader, size: int) -> bytes:
    """The first bytes, without reading past them. Raises InputError if they are damaged."""
    try:
        return file.peek(size)[:size]
    except _DAMAGE as error:
        raise damaged(error) from None


def unfenced(file: io.BufferedReader, start: bytes) -> io.BufferedReader:
    """The same without a code fence, in which text stands that was copied from a chat or a README.
    Its lines become empty. start: the first bytes."""
    if not start.lstrip(b"\xef\xbb\xbf\r\n ").startswith(b"```"):
        return file
    whole = file.read(FENCED_MAX + 1)
    if len(whole) > FENCED_MAX:
        raise InputError(f"a code fence around more than {FENCED_MAX >> 20} MiB")
    rest = whole.partition(b"```")[2].partition(b"\n")[2]
    inside, closing, _ = rest.rpartition(b"\n```")
    lines = b"\n" * (whole.count(b"\n") - rest.count(b"\n"))
    return io.BufferedReader(cast(io.RawIOBase, io.BytesIO(lines + (inside if closing else rest))))


def damaged(error: Exception) -> InputError:
    if isinstance(error, OSError) and error.errno is not None:
        raise error  # the disk, not the file
    return InputError(f"the compressed file is damaged: {error}")


def seekable(file: io.BufferedReader, opened: ExitStack) -> IO[bytes]:
    """The same content in a file that can be read from any place, as some formats need. opened:
    closes it."""
    if type(file) is io.BufferedReader and file.seekable() and file.raw.__class__ is io.FileIO:
        return file
    return copied(file, opened)


def copied(file: io.BufferedReader, opened: ExitStack) -> IO[bytes]:
    """The same content in a file of its own, which has a name. opened: closes and removes it."""
    copy = opened.enter_context(tempfile.NamedTemporaryFile())
    try:
        shutil.copyfileobj(file, copy, 1 << 20)
    except _DAMAGE as error:
        raise damaged(error) from None
    copy.seek(0)
    return copy


class Text:
    """Decodes a file piece by piece, with any line ends, which all become a newline."""

    def __init__(self, file: IO[bytes], start: bytes, encoding: str | None = None) -> None:
        """start: the first bytes of the file, which show how it was saved."""
        self.broken = ""  # why the text ends before the file does
        self._file = file
        self._more = True
        self._is_told = encoding is not None
        self._name = encoding or json.detect_encoding(start)
        decoder = codecs.getincrementaldecoder(self._name)()
        self._decoder = io.IncrementalNewlineDecoder(decoder, translate=True)

    def read(self) -> str | None:
        """The next piece, which may be empty; None at the end."""
        if not self._more:
            return None
        try:
            data = cast(io.BufferedReader, self._file).read1(CHUNK)
            self._more = bool(data)
            return self._decoder.decode(data, final=not data)
        except UnicodeDecodeError as error:
            self._more = False
            name = "UTF-8" if error.encoding == "utf-8" else error.encoding.upper()
            self.broken = (
                f"the text is not {name}: {error.reason} 0x{error.object[error.start]:02x}; "
                "say what it is with --encoding (Excel in Europe and America saves CSV as "
                "windows-1252: --encoding windows-1252)"
            )
            if not self._is_told and error.encoding == "utf-8" and b"\0" in error.object:
                self.broken = "the file is not text, nor of a kind that import reads"
            return bytes(error.object[: error.start]).decode(error.encoding)
        except _DAMAGE as error:
            self._more = False
            self.broken = str(damaged(error))
            return ""
