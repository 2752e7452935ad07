"""Tells apart the memoized functions that store their results in one collection.

A function's *tag* begins the ids of its results. It is stored data, so it must be the same in every
process and release. It is the digest of the function's module and qualified name, and of the
values that are bound to it. The code counts only where the name is not unique, so that
results survive an edit and an upgrade of Python.

A dict, list, set or dataclass counts by its content when this process first saw it, since the
function may change it. Any other mutable object, such as a connection, counts only by its class.
Live functions that differ only in which objects they have are numbered in the order of decoration.
"""

import dataclasses
import dis
import functools
import hashlib
import inspect
import operator
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from types import (
    BuiltinMethodType,
    CodeType,
    FunctionType,
    MemberDescriptorType,
    MethodType,
    ModuleType,
    WrapperDescriptorType,
)
from typing import Any
from weakref import WeakValueDictionary

from velocity.py.api.memoized.ids import id_of
from velocity.py.runtime.threads import native_lock

_DEPTH_MAX = 16  # levels of functions that capture functions
_CONTAINERS_MAX = 32  # whose first content is remembered, which keeps them alive


class Identity:
    """What distinguishes one function from others, as of its decoration."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._objects: list[object] = []  # the mutable ones
        self._codes: list[CodeType] = []
        self._visited: dict[int, int] = {}  # the position of each callable, by its id
        description = repr(self._describe_callable(function, _DEPTH_MAX))
        self.tag = hashlib.blake2b(description.encode(), digest_size=12).hexdigest()

    def is_same(self, other: Identity) -> bool:
        """Whether a function with the same digest also has the same code and mutable objects."""
        return self._codes == other._codes and all(map(operator.is_, self._objects, other._objects))

    def _describe_callable(self, function: Any, depth: int) -> object:
        if id(function) in self._visited:
            return self._visited[id(function)]
        self._visited[id(function)] = len(self._visited)
        if isinstance(function, FunctionType):
            self._codes.append(function.__code__)
            values = [self._describe(each, depth) for each in _bound_values(function)]
            return _function_name(function), values
        if isinstance(function, functools.partial):
            arguments = [*enumerate(function.args), *sorted(function.keywords.items())]
            values = [(name, self._describe_argument(each, depth)) for name, each in arguments]
            return self._describe(function.func, depth), values
        if isinstance(function, MethodType):
            method = self._describe(function.__func__, depth)
            return method, self._describe_instance(function.__self__, depth)
        if isinstance(function, BuiltinMethodType):
            return function.__qualname__, self._describe(function.__self__, depth)
        name = getattr(function, "__qualname__", None)
        return name if isinstance(name, str) else None, self._describe_instance(function, depth)

    def _describe_instance(self, instance: object, depth: int) -> object:
        is_class = isinstance(instance, type)
        attributes = {} if is_class else attributes_of(instance)
        values = [(name, self._describe(attributes[name], depth)) for name in sorted(attributes)]
        return self._describe(instance, depth), values

    def _describe_argument(self, value: object, depth: int) -> object:
        if _is_container(type(value)):
            return self._describe_content(value)
        return self._describe(value, depth)

    def _describe(self, value: Any, depth: int) -> object:
        kind: Any = type(value)  # isinstance would evaluate a lazy proxy
        if issubclass(kind, (FunctionType, functools.partial, MethodType, BuiltinMethodType)):
            return self._describe_callable(value, depth - 1) if depth else self._class_of(value)
        if issubclass(kind, (type, ModuleType)):
            self._objects.append(value)
            if issubclass(kind, type):
                return _module_name(value), value.__qualname__
            return value.__name__
        if callable(value):
            wrapped = inspect.getattr_static(value, "__wrapped__", None)
            if type(wrapped) is FunctionType:
                return self._class_of(value), self._describe(wrapped, depth)
            if isinstance(kind.__call__, WrapperDescriptorType):  # compiled, like an itemgetter
                return self._describe_content(value)
        is_immutable = kind.__hash__ not in (None, object.__hash__)
        if is_immutable:
            return self._describe_content(value)
        content = _first_content(_Reference(value)) if _is_container(kind) else None
        return self._class_of(value), content

    def _describe_content(self, value: object) -> str:
        return _content(value) or self._class_of(value)

    def _class_of(self, value: object) -> str:
        self._objects.append(value)
        return type(value).__qualname__


def _is_container(kind: type) -> bool:
    return issubclass(kind, (dict, list, set)) or dataclasses.is_dataclass(kind)


def _content(value: object) -> str | None:
    """Return the id that the value would have as an argument, or None if it cannot be one."""
    try:
        return id_of((value,), {})
    except Exception:  # a class can refuse to be pickled with any error
        return None


class _Reference:
    """Makes any object a cache key, by its identity."""

    def __init__(self, value: object) -> None:
        self.value = value

    def __hash__(self) -> int:
        return id(self.value)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Reference) and other.value is self.value


@functools.lru_cache(_CONTAINERS_MAX)
def _first_content(container: _Reference) -> str | None:
    return _content(container.value)


def attributes_of(instance: object) -> dict[str, object]:
    """Return the values in an object's `__dict__` and `__slots__`."""
    attributes = dict(getattr(instance, "__dict__", {}))
    for base in type(instance).__mro__:
        if "__slots__" not in vars(base):
            continue
        for name, slot in vars(base).items():
            if type(slot) is MemberDescriptorType:
                with suppress(AttributeError):  # it is not set
                    attributes[name] = slot.__get__(instance)
    return attributes


def _bound_values(function: FunctionType) -> Iterator[object]:
    """Yield the defaults, and the captured variables that the function does not assign to."""
    yield from function.__defaults__ or ()
    yield from (function.__kwdefaults__ or {}).values()
    if not function.__closure__:
        return
    instructions = dis.get_instructions(function.__code__)
    assigned = {each.argval for each in instructions if each.opname == "STORE_DEREF"}
    # A recursive function captures its own name, which is unbound or has an earlier definition.
    assigned.add(function.__code__.co_name)
    for name, cell in zip(function.__code__.co_freevars, function.__closure__):
        if name not in assigned:
            with suppress(ValueError):  # it is not bound yet
                yield cell.cell_contents


def _function_name(function: FunctionType) -> object:
    """Return the module and the qualified name, with the code if they are not unique."""
    module = _module_name(function)
    if module is None or function.__name__ == "<lambda>":
        return module, function.__qualname__, _describe_code(function.__code__)
    return module, function.__qualname__


def _module_name(function: FunctionType | type) -> str | None:
    """Return the name by which the function's module is imported, or None if it has no file."""
    if function.__module__ not in ("__main__", "__mp_main__"):
        return function.__module__
    main = sys.modules.get(function.__module__)
    if (spec := getattr(main, "__spec__", None)) is not None:
        return str(spec.name)
    name = os.path.basename(getattr(main, "__file__", "<stdin>"))
    return None if name == "<stdin>" else name.removesuffix(".py")


def _describe_code(code: CodeType) -> object:
    """Describe the instructions, without their file and line numbers."""
    constants = [
        _describe_code(each) if isinstance(each, CodeType) else id_of((each,), {})
        for each in code.co_consts
    ]
    return code.co_code, code.co_names, code.co_freevars, constants


class Functions:
    """The live functions of this process that store their results in one collection."""

    def __init__(self, db: object) -> None:
        self._db = db  # keeps its id from being reused
        self._identities: WeakValueDictionary[str, Identity] = WeakValueDictionary()

    def add(self, function: Callable[..., Any]) -> Identity:
        """Return the function's identity. Its tag is reserved while it is referenced."""
        identity = Identity(function)
        digest = identity.tag
        number = 1
        with _lock:
            known = self._identities.setdefault(digest, identity)
            while not known.is_same(identity):
                number += 1
                identity.tag = f"{digest}-{number}"
                known = self._identities.setdefault(identity.tag, identity)
        return known


_lock = native_lock()
_functions: WeakValueDictionary[tuple[int, str], Functions] = WeakValueDictionary()


def functions_of(db: object, collection: str) -> Functions:
    """Return the record of a collection's functions, which exists while it is referenced."""
    with _lock:
        return _functions.setdefault((id(db), collection), Functions(db))
