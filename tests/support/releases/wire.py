"""Reads and writes the wire protocol as released clients do, independently of the product."""

import struct
from typing import Any, BinaryIO, NamedTuple

HEADER = struct.Struct("<IIBBH")
WELCOME, ERROR, CALL, READ, APPLY = 2, 3, 4, 16, 17
MARK = "\x01"  # the only field of an object that represents a type which documents cannot store


class Message(NamedTuple):
    number: int
    kind: int
    payload: bytes

    def body(self) -> dict:
        return Reader(self.payload).body()

    def frame(self) -> bytes:
        return HEADER.pack(8 + len(self.payload), self.number, self.kind, 0, 0) + self.payload


def read_message(file: BinaryIO) -> Message:
    """Read all frames of the next message."""
    payload = b""
    while len(header := file.read(HEADER.size)) == HEADER.size:
        size, number, kind, flags, reserved = HEADER.unpack(header)
        if flags > 1 or reserved:
            raise ValueError(f"unknown frame flags: {flags}, {reserved}")
        payload += file.read(size - 8)
        if not flags:
            return Message(number, kind, payload)
    raise EOFError("the server closed the connection")


class Reader:
    """Decodes bodies, values and records. Special types become tuples that start with a kind."""

    def __init__(self, data: bytes, names: dict[int, str] | None = None) -> None:
        self.data, self.offset, self.names = data, 0, names

    def take(self, size: int) -> bytes:
        if self.offset + size > len(self.data):
            raise ValueError("the data is truncated")
        self.offset += size
        return self.data[self.offset - size : self.offset]

    def number(self, size: int, signed: bool = False) -> int:
        return int.from_bytes(self.take(size), "little", signed=signed)

    def varint(self) -> int:
        byte = self.number(1)
        return byte if byte < 128 else byte - 128 + (self.varint() << 7)

    def body(self) -> dict:
        fields = {}
        for _ in range(self.varint()):
            number = self.varint()
            if number == 0:
                name = self.take(self.varint()).decode()
            else:
                name = self.names[number] if self.names else number
            fields[name] = self.value()
        return fields

    def value(self) -> Any:
        tag = self.number(1)
        if tag >= 0x40:
            return tag - 0x90 if tag >= 0x80 else self.take(tag - 0x40).decode()
        if 1 <= tag <= 3:
            return (None, False, True)[tag - 1]
        if 4 <= tag <= 7:
            return self.number(1 << tag - 4, signed=True)
        if tag == 8:
            return "float", self.take(8).hex()
        if tag in (9, 10):
            return (
                "time",
                1000 * self.number(8, signed=True),
                self.number(8, signed=True) if tag == 10 else 0,
            )
        if tag in (0x15, 0x16):
            return (
                "native decimal",
                self.number(1, signed=True),
                str(self.number(8 if tag == 0x15 else 16, signed=True)),
            )
        if tag in (0x17, 0x18):
            return "native time", self.take(4 if tag == 0x17 else 8).hex()
        if not 0x0B <= tag <= 0x14:
            raise ValueError(f"the tag {tag:#x} is unknown")
        size = self.number(1 if tag % 2 else 4)
        if tag <= 0x10:
            return self.take(size) if tag <= 0x0C else self.take(size).decode()
        if tag <= 0x12:
            return [self.value() for _ in range(self.varint())]
        fields = self.body()
        return marked(*fields[MARK]) if list(fields) == [MARK] else fields

    def record(self) -> tuple:
        end = self.offset + self.number(4)
        id_size, flags, version = self.number(2), self.number(1), self.number(1)
        modified = self.number(8, signed=True)
        if flags > 7:
            raise ValueError(f"unknown record flags: {flags}")
        created = self.number(8, signed=True) if flags & 1 else modified
        expires = self.number(8, signed=True) if flags & 2 else 0
        version = self.number(8) if flags & 4 else version
        document = (
            "document",
            self.take(id_size).decode(),
            self.body(),
            version,
            [created, modified, expires],
        )
        if self.offset != end:
            raise ValueError("a record's size does not match its header")
        return document


def encode_value(value: Any) -> bytes:
    """Encode one of the small values that occur in a change stream's request."""
    if value is None or isinstance(value, bool):
        return bytes([1 if value is None else 2 + value])
    if isinstance(value, int):
        power = next(n for n in range(4) if value < 1 << (8 << n) - 1)
        return (
            bytes([0x90 + value])
            if value < 112
            else bytes([4 + power]) + value.to_bytes(1 << power, "little")
        )
    if isinstance(value, str):
        return bytes([0x40 + len(value)]) + value.encode()
    if isinstance(value, tuple):
        return (
            b"\x08" + bytes.fromhex(value[1])
            if value[0] == "float"
            else encode_value({MARK: list(value)})
        )
    items = (
        map(encode_value, value)
        if isinstance(value, list)
        else (
            bytes([0, len(name)]) + name.encode() + encode_value(each)
            for name, each in value.items()
        )
    )
    inner = bytes([len(value)]) + b"".join(items)
    return bytes([0x11 if isinstance(value, list) else 0x13, len(inner)]) + inner


def field_names(definitions: bytes) -> dict[int, str]:
    """Decode the names of fields, by number."""
    if not definitions:
        return {}
    reader = Reader(definitions)
    first, count = reader.number(4), reader.number(4)
    return {first + n: reader.take(reader.number(1)).decode() for n in range(count)}


def records(definitions: bytes, data: bytes) -> list[tuple]:
    reader, found = Reader(data, field_names(definitions)), []
    while reader.offset < len(data):
        found.append(reader.record())
        reader.offset += -reader.offset % 8
    return found


def marked(kind: str, *rest: Any) -> tuple:
    """Decode an object that has MARK. Both encodings of a document yield the same tuple."""
    if kind == "read":
        return records(*rest)[0]
    if kind == "document":
        id, fields, version, times, _ = rest
        return "document", id, fields, version, [each or 0 for each in times]
    if kind == "result":
        return "result", *rest[:2], rest[2] if len(rest) == 3 else records(*rest[2:])
    return kind, *rest


def document_response(kind: int, request: bytes, payload: bytes) -> dict:
    """Decode the response to READ or APPLY. Fields keep their numbers instead of names."""
    outcome, condition, zero, names, place, existed, version = struct.unpack_from(
        "<BBHIIIQ", payload
    )
    rest, found = payload[24 : len(payload) - names], []
    if kind == READ and outcome == 0:
        for begin in struct.unpack_from(f"<{struct.unpack_from('<I', request, 12)[0]}I", rest):
            found.append(Reader(rest[begin:]).record() if begin else None)
    elif rest:
        found.append(Reader(rest).record())
    return {
        "outcome": outcome,
        "condition": condition,
        "zero": zero,
        "operation": place,
        "existed": existed,
        "version": version,
        "names": field_names(payload[len(payload) - names :]),
        "documents": found,
    }
