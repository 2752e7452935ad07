"""Compressed files. Reading detects the codec from the first bytes, writing from the extension."""

import bz2
import gzip
import io
import lzma
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import IO, Any

from velocity.py.tools.formats.errors import CorruptInputError
from velocity.py.tools.formats.streams import (
    CHUNK,
    START,
    buffered,
    chunks_of,
    is_text,
)

_ZSTD_SKIPPABLE = (bytes([first]) + b"*M\x18" for first in range(0x50, 0x60))  # pzstd starts so
_MAGIC = {
    "gz": (b"\x1f\x8b",),
    "bz2": (b"BZh",),
    "xz": (b"\xfd7zXZ",),
    "zst": (b"(\xb5/\xfd", *_ZSTD_SKIPPABLE),
}
ENDINGS = tuple(_MAGIC)

# Content beyond EXPANSION_FREE bytes may be at most EXPANSION_MAX times its compressed size.
EXPANSION_FREE = 1 << 28
EXPANSION_MAX = 500

_TRUNCATED = "it ends before the end-of-stream marker"


def decompressed(file: io.BufferedReader, path: str) -> io.BufferedReader:
    """Return the content of a file that may be compressed, or `file` itself if it is not.

    Reading raises CorruptInputError at the point where the compressed data is truncated or corrupt.
    """
    start = file.peek(START)
    for ending, magics in _MAGIC.items():
        if start.startswith(magics) and not is_text(start):
            return buffered(_content(file, ending))
        if _ending(path) == ending and any(magic.startswith(start) for magic in magics):
            raise _corrupt(_TRUNCATED)
    return file


def _content(file: io.BufferedReader, ending: str) -> Iterator[bytes]:
    consumed = produced = 0

    def counted() -> Iterator[bytes]:
        nonlocal consumed
        for chunk in chunks_of(file):
            consumed += len(chunk)
            yield chunk

    source = buffered(counted())
    for chunk in _gzip(source) if ending == "gz" else _streams(source, *_codec(ending)):
        produced += len(chunk)
        check_expansion(produced, consumed)
        yield chunk


def check_expansion(size: int, compressed_size: int) -> None:
    if size > max(EXPANSION_FREE, EXPANSION_MAX * compressed_size):
        raise CorruptInputError(
            f"a compressed file may expand to at most {EXPANSION_FREE >> 20} MiB or "
            f"{EXPANSION_MAX} times its size. If you trust this one, decompress it first"
        )


def has_compression_extension(path: str) -> bool:
    return _ending(path) in ENDINGS


def _ending(path: str) -> str:
    return path.lower().rpartition(".")[2]


def _corrupt(reason: object) -> CorruptInputError:
    return CorruptInputError(f"the compressed file is truncated or corrupt: {reason}")


def _gzip(file: io.BufferedReader) -> Iterator[bytes]:
    try:
        yield from chunks_of(gzip.GzipFile(fileobj=file))
    except (EOFError, gzip.BadGzipFile, zlib.error) as error:
        raise _corrupt(error) from None


def _codec(ending: str) -> tuple[Callable[[], Any], type[Exception]]:
    """A factory of decompressors for one stream each, and the error that they raise."""
    if ending == "bz2":
        return bz2.BZ2Decompressor, OSError
    if ending == "xz":
        return lambda: lzma.LZMADecompressor(lzma.FORMAT_XZ), lzma.LZMAError
    from compression import zstd

    return zstd.ZstdDecompressor, zstd.ZstdError


def _streams(
    file: io.BufferedReader, new_decompressor: Callable[[], Any], corrupt: type[Exception]
) -> Iterator[bytes]:
    """Decompress concatenated streams. Only zero padding may come between and after them.

    BZ2File and LZMAFile would lose data: they treat a corrupt later stream as the end of the file.
    """
    data = b""
    while data or (data := file.read1(CHUNK)):
        if not (data := data.lstrip(b"\0")):
            continue
        stream = new_decompressor()
        while not stream.eof:
            if stream.needs_input and not data and not (data := file.read1(CHUNK)):
                raise _corrupt(_TRUNCATED)
            try:
                content, data = stream.decompress(data, CHUNK), b""
            except corrupt as error:
                raise _corrupt(error) from None
            yield content
        data = stream.unused_data


@contextmanager
def compressed(file: IO[bytes], path: str) -> Iterator[IO[bytes]]:
    """Yield a stream that writes to `file`, compressed if `path` has a compression extension."""
    ending = _ending(path)
    if ending not in ENDINGS:
        yield file
        return
    with _compressor(file, ending) as compressor, io.BufferedWriter(_Stream(compressor)) as stream:
        yield stream


def _compressor(file: IO[bytes], ending: str) -> Any:
    if ending == "gz":
        return gzip.GzipFile("", "wb", fileobj=file)
    if ending == "bz2":
        return bz2.BZ2File(file, "wb")
    if ending == "xz":
        return lzma.LZMAFile(file, "wb")
    from compression import zstd

    return zstd.ZstdFile(file, "wb", options={zstd.CompressionParameter.checksum_flag: 1})


class _Stream(io.RawIOBase):
    """A write-only wrapper that is not seekable. GzipFile claims to be, but cannot seek back."""

    def __init__(self, compressor: Any) -> None:
        self._compressor = compressor

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        self._compressor.write(data)
        return len(data)
