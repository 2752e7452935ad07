"""The options of TCP connections, which are the same at both ends."""

import socket

from velocity.py.platform.sockets import TCP_KEEPIDLE, set_option

# A connection to a vanished peer fails after 30 seconds: idle time, interval, probe count.
KEEPALIVE = {TCP_KEEPIDLE: 15, socket.TCP_KEEPINTVL: 5, socket.TCP_KEEPCNT: 3}


def configure_tcp(connection: socket.socket) -> None:
    set_option(connection, socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    set_option(connection, socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in KEEPALIVE.items():
        set_option(connection, socket.IPPROTO_TCP, option, value)
