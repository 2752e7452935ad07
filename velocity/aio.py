"""The asyncio API. `await velocity.aio.open(...)` returns a database with coroutine methods."""

from velocity.py.aio.cursor import AsyncCursor
from velocity.py.aio.database import (
    AsyncCollection,
    AsyncTransaction,
    AsyncVelocityDB,
    connect,
    from_url,
    open,
    verify,
)
from velocity.py.aio.queue import AsyncJob, AsyncLock, AsyncQueue
from velocity.py.aio.snapshot import AsyncSnapshot
from velocity.py.aio.typed import AsyncTypedCollection, AsyncTypedTransaction, AsyncTypedWatch
from velocity.py.aio.watch import AsyncWatch

__all__ = [
    "AsyncCollection",
    "AsyncCursor",
    "AsyncJob",
    "AsyncLock",
    "AsyncQueue",
    "AsyncSnapshot",
    "AsyncTransaction",
    "AsyncTypedCollection",
    "AsyncTypedTransaction",
    "AsyncTypedWatch",
    "AsyncVelocityDB",
    "AsyncWatch",
    "connect",
    "from_url",
    "open",
    "verify",
]
