"""A server that records the options of a client's handshake."""

import contextlib
import socket
from concurrent.futures import ThreadPoolExecutor

from support.waiting import accept
from velocity import PermissionDeniedError
from velocity.py.wire.errors import error_data
from velocity.py.wire.frames import ERROR, FramedSocket
from velocity.py.wire.handshake import check_hello
from velocity.py.wire.values import encoded


@contextlib.contextmanager
def rejecting_server():
    """Yield the address of a server that rejects one client, and a future of its options."""

    def reject():
        with contextlib.closing(FramedSocket(accept(listener))) as channel:
            options = check_hello(channel.receive().payload)
            channel.send(0, ERROR, encoded(error_data(PermissionDeniedError("unknown token"))))
            return options

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as threads:
        yield f"127.0.0.1:{listener.getsockname()[1]}", threads.submit(reject)
