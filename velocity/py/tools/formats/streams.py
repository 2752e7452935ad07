"""The binary and text streams of import and export."""

import codecs
import io
import json
import os
import re
import shutil
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from typing import IO, Any, TextIO

from velocity.py.platform.temporary import temporary_directory
from velocity.py.tools.formats.errors import CorruptInputError, InputError, PathError
from velocity.py.tools.formats.spelling import option

CHUNK = 1 << 16  # bytes read at a time
# Bytes. Each flush releases the GIL too briefly for a waiting thread, and restarts its wait.
WRITE_BUFFER = 1 << 20
START = 4096  # bytes that identify a format
CODE_FENCE_MAX = 1 << 26  # bytes of a file that begins with a code fence


def is_text(start: bytes) -> bool:
    """Return whether the first bytes are lines of text, even if they begin like a magic number."""
    return b"\n" in start and not re.search(rb"[\0-\x08\x0e-\x1f]", start)


def chunks_of(file: io.BufferedIOBase) -> Iterator[bytes]:
    while chunk := file.read1(CHUNK):
        yield chunk


def buffered(chunks: Iterator[bytes]) -> io.BufferedReader:
    """Wrap chunks in a file. Its first peek() returns START bytes, however small the chunks are."""
    return io.BufferedReader(_Chunks(chunks))


class _Chunks(io.RawIOBase):
    """Delivers all data that precedes a CorruptInputError, then raises it on every read."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = chunks
        self._buffer = bytearray()
        self._minimum = START
        self._damage: CorruptInputError | None = None

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        try:
            while len(self._buffer) < self._minimum:
                self._buffer += next(self._chunks)
        except StopIteration:
            pass
        except CorruptInputError as error:
            self._damage = error
        if self._damage and not self._buffer:
            raise self._damage
        self._minimum = 1
        size = min(len(buffer), len(self._buffer))
        buffer[:size] = self._buffer[:size]
        del self._buffer[:size]
        return size


def strip_code_fence(file: io.BufferedReader, start: bytes) -> io.BufferedReader:
    """Remove a Markdown code fence around the content, as copied from a chat or a README.

    Line numbers are preserved. `start` is the first bytes of the file.
    """
    if not start.lstrip(b"\xef\xbb\xbf\r\n ").startswith(b"```"):
        return file
    content = file.read(CODE_FENCE_MAX + 1)
    if len(content) > CODE_FENCE_MAX:
        raise InputError(
            f"the file starts with a Markdown code fence and has more than {CODE_FENCE_MAX >> 20} "
            "MiB. Remove the fence"
        )
    rest = content.partition(b"```")[2].partition(b"\n")[2]
    inside, closing, _ = rest.rpartition(b"\n```")
    lines = b"\n" * (content.count(b"\n") - rest.count(b"\n"))
    return buffered(iter([lines + (inside if closing else rest)]))


def seekable(file: io.BufferedReader, opened: ExitStack) -> io.BufferedReader:
    """Return the file if it is seekable, else a temporary copy, which `opened` closes."""
    if type(file) is io.BufferedReader and file.seekable() and type(file.raw) is io.FileIO:
        return file
    return temporary_copy(file, opened)


def temporary_copy(file: IO[bytes], opened: ExitStack) -> io.BufferedReader:
    """Copy the rest of the file to a named temporary file, which `opened` closes and removes."""
    copy = opened.enter_context(tempfile.NamedTemporaryFile(dir=temporary_directory()))
    shutil.copyfileobj(file, copy, 1 << 20)
    copy.flush()
    return opened.enter_context(open(copy.name, "rb"))


class Text:
    """Decodes a file in chunks, none of which ends between CR and LF."""

    def __init__(
        self,
        file: io.BufferedReader,
        start: bytes,
        encoding: str | None = None,
        translate: bool = True,
    ) -> None:
        """`start` is the first bytes of the file, from which the encoding is detected.

        With `translate`, all line ends become a newline.
        """
        self.broken = ""  # the error that ended the text early
        self._file = file
        self._more = True
        self._has_explicit_encoding = encoding is not None
        self._name = encoding or json.detect_encoding(start)
        self._decoder = codecs.getincrementaldecoder(self._name)()
        self._newlines = io.IncrementalNewlineDecoder(None, translate)
        self._has_begun = False

    def read(self) -> str | None:
        """Return the next chunk, which may be empty, or None at the end."""
        if not self._more:
            return None
        text = self._decoded()
        if text and not self._has_begun:
            text, self._has_begun = text.removeprefix("\ufeff"), True
        return self._newlines.decode(text, final=not self._more)

    def _decoded(self) -> str:
        try:
            data = self._file.read1(CHUNK)
        except CorruptInputError as error:
            self._more, self.broken = False, str(error)
            return ""
        self._more = bool(data)
        state = self._decoder.getstate()
        try:
            return self._decoder.decode(data, final=not data)
        except UnicodeError as error:
            self._more, self.broken = False, self._explanation(error)
        self._decoder.setstate(state)
        valid = []
        with suppress(UnicodeError):
            for at in range(len(data)):
                valid.append(self._decoder.decode(data[at : at + 1]))
        return "".join(valid)

    def _explanation(self, error: UnicodeError) -> str:
        reason = str(error)
        if isinstance(error, UnicodeDecodeError):
            reason = f"{error.reason} 0x{error.object[error.start : error.start + 1].hex()}"
            is_assumed = not self._has_explicit_encoding and error.encoding == "utf-8"
            if is_assumed and b"\0" in error.object:
                return "the file is neither text nor a supported binary format"
        return (
            f"the file is not valid {self._name.upper().removesuffix('-SIG')}: {reason}. Specify "
            f"its encoding, such as {option('encoding', 'windows-1252')} for CSV from Excel in "
            "Western Europe or the Americas"
        )


def standard_input() -> TextIO:
    if sys.stdin is None:
        raise InputError("standard input is closed")
    return sys.stdin


def open_stream(path: str, mode: str, named: str | None = None) -> IO[bytes]:
    """Open a file, or standard input or output for "-". `named` replaces the path in errors."""
    if path == "-":
        stream = standard_input() if "r" in mode else sys.stdout
        return os.fdopen(os.dup(stream.fileno()), mode)
    try:
        return open(path, mode, -1 if "r" in mode else WRITE_BUFFER)
    except OSError as error:
        raise PathError(f"{named or path}: {error.strerror}") from None
