"""The service's collections and its queue."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

import velocity.aio
from velocity.aio import AsyncQueue, AsyncTypedCollection, AsyncVelocityDB

from .models import Invoice, Order


@dataclass(frozen=True)
class Store:
    db: AsyncVelocityDB
    orders: AsyncTypedCollection[Order]
    invoices: AsyncTypedCollection[Invoice]
    billing: AsyncQueue


@asynccontextmanager
async def open_store(directory: str) -> AsyncIterator[Store]:
    """Open the database. All workers may do this concurrently."""
    async with velocity.aio.open(directory, share=True) as db:
        orders = await db.create_collection(
            "orders", type=Order, id_field="id", version_field="version", if_not_exists=True
        )
        await orders.create_index(["customer", "-placed"])
        await orders.create_index(["state", "placed"])
        invoices = await db.create_collection(
            "invoices", type=Invoice, id_field="order_id", if_not_exists=True
        )
        yield Store(db, orders, invoices, await db.queue("billing"))
