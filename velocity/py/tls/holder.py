"""Holder: who presents a certificate. It does not import `ssl`, which is slow to load."""

from enum import Enum
from typing import NamedTuple


class Side(Enum):
    """An end of a connection, with the extended key usage that its certificate needs."""

    SERVER = "serverAuth"
    CLIENT = "clientAuth"


class Holder(NamedTuple):
    """What its peers expect of a certificate.

    Attributes:
        sides: Where it is presented.
        hosts: Host names and IP addresses at which the holder is known to be reached, or None if
            its peers do not check them.
        node_id: The name that a node's certificate must have.
    """

    sides: tuple[Side, ...]
    hosts: tuple[str, ...] | None = None
    node_id: str | None = None


CLIENT = Holder((Side.CLIENT,))


def server_at(*hosts: str) -> Holder:
    return Holder((Side.SERVER,), hosts)


def node_at(host: str, node_id: str) -> Holder:
    return Holder((Side.SERVER, Side.CLIENT), (host,), node_id)
