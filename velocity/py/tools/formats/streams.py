"""The binary and text streams of import and export."""

import codecs
import io
import os
import re
import shutil
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from typing import IO, Any, TextIO, cast

from velocity.py.platform.temporary import temporary_directory
from velocity.py.tools.formats.errors import CorruptInputError, InputError, PathError
from velocity.py.tools.formats.spelling import option

CHUNK = 1 << 16  # bytes read at a time
TEXT_CHUNK = 1 << 14  # characters read at a time, for which a pipe waits
# Bytes. Each flush releases the GIL too briefly for a waiting thread, and restarts its wait.
WRITE_BUFFER = 1 << 20
START = 4096  # bytes that identify a format

# Decodes invalid input to a lone surrogate, so that the text before it and its line are not lost.
_MARK = "velocity.mark"
codecs.register_error(_MARK, lambda error: ("\udc00", cast(UnicodeDecodeError, error).end))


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


def text_chunks(
    file: io.BufferedReader, encoding: str | None, translate: bool = True
) -> Iterator[str]:
    """Yield the text of a file, without a byte order mark. The default encoding is UTF-8.

    With `translate`, all line ends become a newline. Raises CorruptInputError after the text that
    precedes a corrupt or undecodable part.
    """
    damage: CorruptInputError | None = None

    def readable() -> Iterator[bytes]:  # an error would discard what `text.read` has collected
        nonlocal damage
        try:
            yield from chunks_of(file)
        except CorruptInputError as error:
            damage = error

    text = io.TextIOWrapper(
        buffered(readable()), encoding or "utf-8", _MARK, None if translate else ""
    )
    chunk = ""
    try:
        chunk = text.read(TEXT_CHUNK).removeprefix("\ufeff")
        if not encoding and "\0" in chunk[:2]:
            raise _undecodable(encoding, chunk)
        while chunk:
            if chunk.endswith("\r"):  # it may be half of a line end
                chunk += text.readline(TEXT_CHUNK)
            chunk.encode()  # finds the first mark
            yield chunk
            chunk = text.read(TEXT_CHUNK)
    except UnicodeError as error:
        if isinstance(error, UnicodeEncodeError):
            yield chunk[: error.start]
        raise damage or _undecodable(encoding, chunk) from None
    if damage:
        raise damage


def _undecodable(encoding: str | None, chunk: str) -> CorruptInputError:
    if not encoding and "\0" in chunk:
        return CorruptInputError(
            "the file is neither UTF-8 text nor a supported binary format. If it is text, specify "
            f"its encoding, such as {option('encoding', 'utf-16')}"
        )
    if encoding and codecs.lookup(encoding).name in ("utf-16", "utf-32"):
        return CorruptInputError(
            f"the file is not valid {encoding.upper()}. If it has no byte order mark, specify the "
            f"byte order, such as {option('encoding', f'{encoding}-le')}"
        )
    return CorruptInputError(
        f"the file is not valid {(encoding or 'utf-8').upper()}. Specify its encoding, such as "
        f"{option('encoding', 'windows-1252')} for CSV from Excel in Western Europe or the Americas"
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
