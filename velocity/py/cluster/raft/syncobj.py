"""A private copy of pysyncobj's main module, with its clock and journal replaced.

A program that uses pysyncobj itself is not affected.
"""

from __future__ import annotations

import functools
import hashlib
import importlib.util
import sys
import threading
import time
import zlib
from collections.abc import Callable
from typing import Any

from velocity._core.errors import ConfigError
from velocity.py.runtime.extras import missing_extra

VERSION = "0.3.17"
SOURCE_SHA256 = "e8bdf06797085d734df86e24ab4802fe87893dff77268565ec036f7ad4a1cfe4"


def _private_copy() -> Any:
    try:
        found = importlib.util.find_spec("pysyncobj.syncobj")
    except ModuleNotFoundError:
        found = None
    if found is None or found.origin is None:
        raise ConfigError(missing_extra("a cluster", "pysyncobj", "cluster"))
    with open(found.origin, "rb") as source:
        if hashlib.sha256(source.read()).hexdigest() != SOURCE_SHA256:
            raise ConfigError(
                f"a cluster requires an unmodified pysyncobj {VERSION}, the only version that it "
                f"is tested with. Run pip install pysyncobj=={VERSION}"
            )
    # Its relative imports require a name inside the package.
    spec = importlib.util.spec_from_file_location("pysyncobj._of_velocity", found.origin)
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules[spec.name] = module
    spec.loader.exec_module(module)
    return module


class _ThreadClock(threading.local):
    """The clock that pysyncobj reads on the current thread."""

    clock: Callable[[], float] = staticmethod(time.monotonic)


syncobj_time = _ThreadClock()
syncobj: Any = _private_copy()
syncobj.monotonicTime = lambda: syncobj_time.clock()
syncobj.createJournal = lambda log: log  # the RaftLog is passed as `journalFile`


class _Peer(syncobj.Node, int):  # type: ignore[misc]
    """A node name in the form that pysyncobj requires.

    It is also an int that serves as its hash, so set order is the same in every run and hashing
    needs no Python call.
    """

    __hash__ = int.__hash__

    def __new__(cls, name: str) -> _Peer:
        return int.__new__(cls, zlib.crc32(name.encode()))


Peer = functools.cache(_Peer)


class NoSerializer:
    """Replaces pysyncobj's serializer, which disables its own snapshots."""

    def checkSerializing(self) -> tuple[int, None]:
        return 1, None  # "still busy"

    def getTransmissionData(self, node: Any) -> None:
        return None

    def cancelTransmisstion(self, node: Any) -> None:
        pass


class NoPoller:
    def poll(self, timeout: float) -> None:
        pass


class TransportAdapter(syncobj.Transport):  # type: ignore[misc]
    """Intercepts every message that pysyncobj sends."""

    def __init__(self, send: Callable[[str, dict[str, Any]], None]) -> None:
        syncobj.Transport.__init__(self, None, None, [])
        self._send = send

    def send(self, node: Any, message: dict[str, Any]) -> bool:
        self._send(node.id, message)
        return True
