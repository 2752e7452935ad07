"""asyncio: `await velocity.aio.open(...)` has the methods of VelocityDB as coroutines."""

from velocity.py.aio.database import (
    AsyncCollection,
    AsyncTransaction,
    AsyncVelocityDB,
    connect,
    open,
    verify,
)
from velocity.py.aio.watch import AsyncWatch

__all__ = [
    "AsyncCollection",
    "AsyncTransaction",
    "AsyncVelocityDB",
    "AsyncWatch",
    "connect",
    "open",
    "verify",
]
