"""The kinds of database that VelocityDB(Config(...)) opens besides the embedded one.

They are built on this package, so they are named here and loaded when one is wanted.
"""

from __future__ import annotations

from pkgutil import resolve_name
from typing import Any

BACKENDS = {
    "cluster": "velocity.py.cluster.database:ClusterDatabase",
    "offline-node": "velocity.py.cluster.offline:OfflineNode",
    "shared": "velocity.py.shared.opening:begin",
}


def load_backend(name: str) -> Any:
    return resolve_name(BACKENDS[name])
