"""The models. FastAPI validates requests with them, and the database stores them."""

from datetime import UTC, datetime
from decimal import Decimal
from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, Field, HttpUrl

State = Literal["placed", "invoiced", "shipped"]
Customer = Annotated[str, Field(min_length=1, max_length=100)]
Note = Annotated[str, Field(max_length=1000)]


class Item(BaseModel):
    product: HttpUrl
    price: Decimal = Field(ge=0, max_digits=12, decimal_places=2)
    quantity: int = Field(default=1, ge=1, le=1000)


class NewOrder(BaseModel):
    """The part of an order that a customer sends."""

    customer: Customer
    items: list[Item] = Field(min_length=1, max_length=100)
    note: Note | None = None


class OrderPatch(BaseModel):
    """The fields that can change. An omitted one stays as it is, and only `note` may be null."""

    model_config = ConfigDict(extra="forbid")

    customer: Customer = ""
    note: Note | None = None


class Order(NewOrder):
    id: str = ""  # reads fill in `id` and `version`
    version: int = 0
    state: State = "placed"
    placed: datetime = Field(default_factory=lambda: datetime.now(UTC))


class Invoice(BaseModel):
    order_id: str  # also the invoice's id
    total: Decimal


class Revenue(BaseModel):
    month: str  # such as "2026-03"
    total: Decimal
