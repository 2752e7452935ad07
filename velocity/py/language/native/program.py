"""Builds the code of a program, as specified in _core/eval/program.h."""

from collections.abc import Iterable, Sequence
from enum import IntEnum
from struct import Struct, pack
from typing import Any

from velocity._core.codec import encode_scalar, message_encode
from velocity._core.errors import SchemaError
from velocity.py.language.expressions.values import MISSING, Parameter
from velocity.py.values.native import is_decimal, is_naive

STEPS_MAX = 1024
SIZE_MAX = 16 << 20  # bytes of code
_PARTS_MAX, _PATH_MAX = 129, 65_535  # of a path: components and bytes
_HEADER = Struct("<BHIqqq")

Ending = tuple[int, bytes]  # the number of steps before the output, and the step of the output


class UnsupportedError(Exception):
    """Only Python can evaluate this."""


class Op(IntEnum):
    """The core's step_op."""

    LOAD, ID, SOURCE, CONSTANT, DECLINE, FIELD = range(6)
    ADD, SUBTRACT, MULTIPLY, DIVIDE, FLOOR, CEIL, COMPARE, CHOOSE, IF_NULL = range(6, 15)
    SIZE, IN, ELEMENT, LIST, OBJECT, REDUCE = range(15, 21)
    DATE_PART, TRUNCATE, TRUNCATE_MONTHS, MATCH, LOOKUP = range(21, 26)
    REQUIRE, KEEP, UNWIND, POSITION, OUTPUT = range(26, 31)
    SELECT, PUT = range(31, 33)


SELECT_LEAVES, SELECT_OTHERS, SELECT_LEAVES_OF_OBJECTS = range(3)  # the core's select_mode

# In the order of the core's group_op.
ACCUMULATORS = ("$count", "$sum", "$avg", "$min", "$max", "$first", "$last", "$push", "$addToSet")


def _encode_other(value: Any) -> bytes:
    if is_decimal(value) or is_naive(value):
        return encode_scalar(value)
    raise UnsupportedError


def _field(name: str, value: Any) -> bytes:
    try:
        return message_encode({name: value}, _encode_other, SIZE_MAX, False)[1:]
    except SchemaError, UnicodeEncodeError:
        raise UnsupportedError from None


def encoded_value(value: Any) -> bytes:
    """Encode a value with inline names. MISSING has no bytes."""
    return b"" if value is MISSING else _field("", value)[2:]


def encoded_name(name: str) -> bytes:
    return _field(name, None)[:-1]


def encoded_path(parts: Iterable[str]) -> bytes:
    try:
        path = ".".join(parts).encode()
    except UnicodeEncodeError:
        raise UnsupportedError from None
    if len(path) > _PATH_MAX or path.count(b".") >= _PARTS_MAX:
        raise UnsupportedError
    return path


def _step(op: Op, arguments: Sequence[int], first: int, second: int, data: bytes) -> bytes:
    if len(arguments) > STEPS_MAX:
        raise UnsupportedError
    header = _HEADER.pack(op, len(arguments), len(data), first, second, 0)
    return header + pack(f"<{len(arguments)}H", *arguments) + data


class Program:
    """A growing list of steps. A register is the number of the step that writes it."""

    def __init__(self) -> None:
        self._steps: list[bytes] = []
        self._known: dict[bytes, int] = {}
        self._size = 0
        self._parameters: dict[int, Parameter] = {}  # by register
        self._encoded: dict[int, Any] = {}  # the values that their steps have

    def add(
        self, op: Op, *arguments: int, first: int = 0, second: int = 0, data: bytes = b""
    ) -> int:
        """Append a step, unless an equal one has the result already, and return its register."""
        step = _step(op, arguments, first, second, data)
        if Op.REQUIRE <= op <= Op.OUTPUT or step not in self._known:
            self._known[step] = self._append(step)
        return self._known[step]

    def _append(self, step: bytes) -> int:
        self._size += len(step)
        if len(self._steps) == STEPS_MAX - 1 or self._size > SIZE_MAX:
            raise UnsupportedError
        self._steps.append(step)
        return len(self._steps) - 1

    def constant(self, value: Any) -> int:
        return self.add(Op.CONSTANT, data=encoded_value(value))

    def parameter(self, parameter: Parameter) -> int:
        """Append a constant that has the parameter's value whenever the code is made."""
        register = self._append(b"")
        self._parameters[register], self._encoded[register] = parameter, MISSING
        return register

    def ending(self, outputs: Iterable[int]) -> Ending:
        """End a program after the steps so far. More steps can be added for another ending."""
        return len(self._steps), _step(Op.OUTPUT, list(outputs), 0, 0, b"")

    def code_to(self, ending: Ending) -> bytes:
        for register, parameter in self._parameters.items():
            if self._encoded[register] is not parameter.value:
                self._encoded[register] = MISSING  # in case of an interruption
                self._steps[register] = _step(Op.CONSTANT, (), 0, 0, encoded_value(parameter.value))
                self._encoded[register] = parameter.value
        code = b"".join(self._steps[: ending[0]]) + ending[1]
        if len(code) > SIZE_MAX:
            raise UnsupportedError
        return code

    def code(self, outputs: Iterable[int]) -> bytes:
        return self.code_to(self.ending(outputs))
