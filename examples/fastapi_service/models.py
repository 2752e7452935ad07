"""The models. FastAPI validates requests with them, and the database stores them."""

from datetime import datetime, timezone
from decimal import Decimal
from typing import Literal

from pydantic import BaseModel, Field, HttpUrl

State = Literal["placed", "invoiced", "shipped"]


class Item(BaseModel):
    product: HttpUrl
    price: Decimal = Field(ge=0, max_digits=12, decimal_places=2)
    quantity: int = Field(default=1, ge=1, le=1000)


class NewOrder(BaseModel):
    """The part of an order that a customer sends."""

    customer: str = Field(min_length=1, max_length=100)
    items: list[Item] = Field(min_length=1, max_length=100)


class Order(NewOrder):
    id: str = ""  # reads fill in `id` and `version`
    version: int = 0
    state: State = "placed"
    placed: datetime = Field(default_factory=lambda: datetime.now(timezone.utc))


class Invoice(BaseModel):
    order_id: str  # also the invoice's id
    total: Decimal
