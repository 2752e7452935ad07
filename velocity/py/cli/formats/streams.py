"""Opens a file for import, as text where it is text."""

from __future__ import annotations

import codecs
import io
import json
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from typing import IO, Any, cast

from velocity.py.cli.common.errors import DamageError, InputError
from velocity.py.runtime.extras import missing_extra

CHUNK = 1 << 16  # bytes read at a time
START = 4096  # bytes that identify a format
FENCED_MAX = 1 << 26  # bytes of what is copied from a chat


def needs(option: str, package: str, extra: str = "files") -> InputError:
    """What to say where a library is not installed."""
    return InputError(missing_extra(option, package, extra))


def chunks_of(file: io.BufferedIOBase) -> Iterator[bytes]:
    while chunk := file.read1(CHUNK):
        yield chunk


def buffered(chunks: Iterator[bytes]) -> io.BufferedReader:
    """A file of the chunks. Its first peek() returns START bytes, however small the chunks are."""
    return io.BufferedReader(_Chunks(chunks))


class _Chunks(io.RawIOBase):
    """Delivers all data that precedes a DamageError, then raises it on every read."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = chunks
        self._held = bytearray()
        self._minimum = START
        self._damage: DamageError | None = None

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        try:
            while len(self._held) < self._minimum:
                self._held += next(self._chunks)
        except StopIteration:
            pass
        except DamageError as error:
            self._damage = error
        if self._damage and not self._held:
            raise self._damage
        self._minimum = 1
        size = min(len(buffer), len(self._held))
        buffer[:size] = self._held[:size]
        del self._held[:size]
        return size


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


def seekable(file: io.BufferedReader, opened: ExitStack) -> IO[bytes]:
    """The same content in a file that can be read from any place, as some formats need. opened:
    closes it."""
    if type(file) is io.BufferedReader and file.seekable() and file.raw.__class__ is io.FileIO:
        return file
    return copied(file, opened)


def copied(file: io.BufferedReader, opened: ExitStack) -> IO[bytes]:
    """The same content in a file of its own, which has a name. opened: closes and removes it."""
    copy = opened.enter_context(tempfile.NamedTemporaryFile())
    shutil.copyfileobj(file, copy, 1 << 20)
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
        except DamageError as error:
            self._more = False
            self.broken = str(error)
            return ""
