"""The program of the process that delegate.py starts."""

import contextlib
import json
import logging
import os
import socket
from typing import Any

from velocity._core.errors import VelocityError
from velocity.py.config.settings import Config
from velocity.py.shared.fork import OwnerBackend
from velocity.py.shared.opening import open_shared
from velocity.py.wire.errors import error_data
from velocity.py.wire.values import encoded


def main(settings: str) -> None:
    """Own the directory until the worker disconnects, unless another process serves it."""
    logging.basicConfig(format="%(asctime)s velocity[%(process)d] %(levelname)s %(message)s")
    with socket.socket(fileno=0) as worker, contextlib.suppress(ConnectionError):
        worker.setblocking(True)
        try:
            _detach(worker)
            backend = open_shared(Config.from_dict(json.loads(settings)))
        except VelocityError as error:
            _report(worker, error=error_data(error))
            return
        except Exception as error:
            _report(worker, failure=repr(error))
            return
        owns = isinstance(backend, OwnerBackend)
        _report(worker, owns=owns)
        if owns:
            worker.recv(1)  # the database is closed at exit


def _detach(worker: socket.socket) -> None:
    """Send the lifeline, and continue in a process that is not the worker's child."""
    ours, theirs = socket.socketpair()
    # Both stay open until the process exits: macOS may shut down a socket that is only in transit.
    ours.detach()
    socket.send_fds(worker, [b"\0"], [theirs.detach()])
    if os.fork():
        os._exit(0)


def _report(worker: socket.socket, **outcome: Any) -> None:
    worker.sendall(encoded({"pid": os.getpid(), **outcome}))
    worker.shutdown(socket.SHUT_WR)
