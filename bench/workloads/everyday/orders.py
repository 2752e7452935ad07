"""Seeded nested documents: orders and their customers."""

import random
from datetime import UTC, datetime, timedelta
from itertools import accumulate

from bench.harness.data import SEED, Fields

START = datetime(2026, 1, 1, tzinfo=UTC)
STATES = ("new", "paid", "sent", "done")
CITIES = 200


def order_id(number: int) -> str:
    return f"o{number:07}"


def customers(orders: int) -> dict[str, Fields]:
    return {f"c{number}": {"country": f"k{number % 30}"} for number in range(orders // 20)}


def small_orders(count: int) -> dict[str, Fields]:
    """Return orders of about 200 bytes, with one to four items."""
    chance = random.Random(SEED)

    def order(number: int) -> Fields:
        return {
            "number": number,
            "customer": f"c{chance.randrange(count // 20)}",
            "state": chance.choice(STATES),
            "at": START + timedelta(seconds=chance.randrange(300 * 86_400)),
            "qty": chance.randrange(1, 9),
            "price": chance.randrange(100, 9999) / 100,
            "note": " ".join(f"w{chance.randrange(2000)}" for _ in range(8)),
            "address": {"city": f"city{chance.randrange(CITIES)}", "zip": f"{number:05}"},
            "tags": ["a", "b"],
            "items": [
                {"sku": f"s{chance.randrange(500)}", "n": chance.randrange(1, 5)}
                for _ in range(chance.randrange(1, 5))
            ],
        }

    return {order_id(number): order(number) for number in range(count)}


def large_orders(count: int) -> dict[str, Fields]:
    """Return orders of about 3 KB as JSON, ten per customer. Words follow Zipf's law."""
    chance = random.Random(SEED)
    words = [
        "".join(chance.choices("etaoinshrdlucmfw", k=chance.randrange(2, 10))) for _ in range(3000)
    ]
    weights = list(accumulate(1 / rank for rank in range(1, len(words) + 1)))

    def text(length: int) -> str:
        return " ".join(chance.choices(words, cum_weights=weights, k=length))

    def item() -> Fields:
        return {
            "sku": f"s{chance.randrange(5000)}",
            "title": text(8),
            "n": chance.randrange(1, 5),
            "price": chance.randrange(9999) / 100,
            "key": f"{chance.getrandbits(64):016x}",
            "size": {"w": chance.randrange(99), "h": chance.randrange(99)},
        }

    def order(number: int) -> Fields:
        return {
            "customer": f"c{number % (count // 10)}",
            "state": chance.choice(STATES),
            "at": 1_767_000_000 + chance.randrange(10**7),
            "total": chance.randrange(100, 99_999),
            "address": {"city": f"city{chance.randrange(CITIES)}", "street": text(3), "zip": "0"},
            "note": text(40),
            "items": [item() for _ in range(chance.randrange(6, 31))],
        }

    return {order_id(number): order(number) for number in range(count)}
