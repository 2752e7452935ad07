"""Channel: the messages between a supervisor and one of its children, as lines of JSON.

It uses `_socket`, which gevent does not patch, because any thread of a child may send.
"""

import _socket
import json
import os
from array import array
from collections import deque
from collections.abc import Sequence
from typing import Any

from velocity.py.runtime.threads import native_lock

Message = dict[str, Any]

# What a child sends, in the field "kind".
DELEGATE = "delegate"  # the descriptors of a delegate that it has started
READY = "ready"  # it has loaded the handler and the queue, and waits for its `Orders`
SUSPECT = "suspect"  # a job that it has claimed, and that should run alone
NEXT = "next"  # it waits for the next suspect, or for None
STOPPING = "stopping"  # it has had a stop signal, and starts no more jobs
FINISHED = "finished"  # it is about to exit by itself

_CHUNK = 1 << 16  # bytes
_DESCRIPTORS_MAX = 8  # of one read


class Channel:
    """One end. It owns its descriptor. Only one thread may receive."""

    def __init__(self, descriptor: int, timeout: float | None = None) -> None:
        os.set_inheritable(descriptor, False)
        self._socket = _socket.socket(fileno=descriptor)
        self._socket.settimeout(timeout)
        self._lock = native_lock()
        self._partial = b""
        self._messages: deque[Message] = deque()
        self.descriptors: deque[int] = deque()  # those that have arrived with messages

    def fileno(self) -> int:
        return self._socket.fileno()

    def close(self) -> None:
        self._socket.close()

    def send(self, message: Message, descriptors: Sequence[int] = ()) -> None:
        line = json.dumps(message).encode() + b"\n"
        rights = (_socket.SOL_SOCKET, _socket.SCM_RIGHTS, array("i", descriptors))
        with self._lock:
            sent = self._socket.sendmsg([line], [rights] if descriptors else [])
            if sent < len(line):
                self._socket.sendall(line[sent:])

    def receive(self) -> Message:
        """Wait for the next message. Raises EOFError if the other end is closed."""
        while not self._messages:
            self._read()
        return self._messages.popleft()

    def receive_available(self) -> list[Message]:
        """Read once from a readable channel. Raises EOFError like `receive`."""
        self._read()
        messages = list(self._messages)
        self._messages.clear()
        return messages

    def _read(self) -> None:
        space = _socket.CMSG_SPACE(_DESCRIPTORS_MAX * array("i").itemsize)
        try:
            data, ancillary, *_ = self._socket.recvmsg(_CHUNK, space)
        except ConnectionError:
            raise EOFError from None
        for *_, packed in ancillary:
            for descriptor in array("i", packed):
                os.set_inheritable(descriptor, False)
                self.descriptors.append(descriptor)
        if not data:
            raise EOFError
        *lines, self._partial = (self._partial + data).split(b"\n")
        self._messages += map(json.loads, lines)
