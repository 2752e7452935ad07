"""The background job, which writes the invoice of each order exactly once."""

import asyncio
import logging
from decimal import Decimal
from functools import partial

from velocity.aio import AsyncJob, AsyncTransaction

from .models import Invoice
from .store import Store

logger = logging.getLogger(__name__)


async def bill(store: Store, job: AsyncJob, tx: AsyncTransaction) -> None:
    """The invoice, the order's state and the job's completion are committed together."""
    orders = store.orders.in_transaction(tx)
    if (order := await orders.get(job.body)) is not None:
        total = sum((item.price * item.quantity for item in order.items), Decimal(0))
        await store.invoices.in_transaction(tx).insert(Invoice(order_id=order.id, total=total))
        await orders.update(order.id, {"state": "invoiced"})
    await tx.done(job)


async def work(store: Store) -> None:
    """Process jobs until the task is cancelled."""
    while True:
        try:
            if (job := await store.billing.claim(wait=None)) is not None:
                async with job:  # after an exception, the job is retried
                    await store.db.run_transaction(partial(bill, store, job))
        except Exception:  # including an outage of the database
            logger.exception("billing failed")
            await asyncio.sleep(1)
