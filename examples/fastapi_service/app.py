"""The HTTP routes."""

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime
from typing import Annotated

from fastapi import Depends, FastAPI, HTTPException, Path, Query, Request
from fastapi.responses import JSONResponse

import velocity
from velocity.aio import AsyncTransaction

from .billing import work
from .models import Invoice, NewOrder, Order, OrderPatch, Revenue
from .store import Store, open_store


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[dict[str, Store]]:
    """Each worker process opens the database, and runs one background task."""
    async with open_store(os.environ.get("SHOP_DATA_DIR", "shop-data")) as store:
        billing = asyncio.create_task(work(store))
        try:
            yield {"store": store}
        finally:
            billing.cancel()
            with suppress(asyncio.CancelledError):
                await billing


async def store_of(request: Request) -> Store:
    store: Store = request.state.store
    return store


app = FastAPI(title="Shop", lifespan=lifespan)
Shop = Annotated[Store, Depends(store_of)]
OrderId = Annotated[str, Path(pattern="^[0-9A-Z]{26}$")]  # a ULID


@app.exception_handler(velocity.UnavailableError)
async def unavailable(request: Request, error: velocity.UnavailableError) -> JSONResponse:
    return JSONResponse({"detail": "the database is unavailable"}, 503)


@app.post("/orders", status_code=201)
async def place_order(new: NewOrder, shop: Shop) -> Order:
    """Store an order together with the job that bills it."""
    order = Order(customer=new.customer, items=new.items, note=new.note)

    async def place(tx: AsyncTransaction) -> str:
        id = await shop.orders.in_transaction(tx).add(order)
        await tx.enqueue(shop.billing, id)
        return id

    id = await shop.db.run_transaction(place)
    return order.model_copy(update={"id": id, "version": 1})


@app.get("/orders")
async def list_orders(
    customer: str, shop: Shop, limit: Annotated[int, Query(ge=1, le=100)] = 20
) -> list[Order]:
    """Return a customer's latest orders."""
    return (await shop.orders.find({"customer": customer}, sort="-placed", limit=limit)).documents


@app.get("/orders/{id}")
async def get_order(id: OrderId, shop: Shop) -> Order:
    if (order := await shop.orders.get(id)) is None:
        raise HTTPException(404, "order not found")
    return order


@app.patch("/orders/{id}")
async def change_order(id: OrderId, patch: OrderPatch, shop: Shop) -> Order:
    """Change only the fields that the request contains."""
    try:
        await shop.orders.update(id, patch)
    except velocity.NotFoundError:
        raise HTTPException(404, "order not found") from None
    return await get_order(id, shop)


@app.get("/orders/{id}/invoice")
async def get_invoice(id: OrderId, shop: Shop) -> Invoice:
    if (invoice := await shop.invoices.get(id)) is None:
        raise HTTPException(404, "invoice not found")
    return invoice


@app.post("/shipments")
async def ship_next_order(shop: Shop) -> Order:
    """Claim the oldest invoiced order. No two requests get the same one."""
    order = await shop.orders.find_one_and_update(
        {"state": "invoiced"}, {"state": "shipped"}, sort="placed"
    )
    if order is None:
        raise HTTPException(404, "no order is ready to ship")
    return order


@app.get("/revenue/{year}")
async def monthly_revenue(year: Annotated[int, Path(ge=1, le=9998)], shop: Shop) -> list[Revenue]:
    """Sum the billed orders by the month, in UTC, in which they were placed."""
    start, end = (datetime(each, 1, 1, tzinfo=UTC) for each in (year, year + 1))
    billed = {"state": {"$in": ["invoiced", "shipped"]}, "placed": {"$gte": start, "$lt": end}}
    month = {"$dateToString": {"date": "$placed", "format": "%Y-%m"}}
    amount = {"$multiply": ["$items.price", "$items.quantity"]}
    rows = await shop.orders.aggregate(
        [
            {"$match": billed},
            {"$unwind": "$items"},
            {"$group": {"_id": month, "total": {"$sum": amount}}},
            {"$sort": {"_id": 1}},
        ]
    )
    return [Revenue(month=row["_id"], total=row["total"]) for row in rows]
