"""The documents of the key-value comparisons."""

import base64
import random
from dataclasses import dataclass
from functools import cache

from bench.harness.data import SEED, Fields, document, document_id
from bench.harness.zipf import fnv64
from bench.peers.interface import Tuning

YCSB_FIELDS = [f"field{number}" for number in range(10)]
VOCABULARY, WORDS = 5_000, 200_000


@cache
def _prose() -> str:
    """Return a text whose word frequencies follow Zipf's law, so that it compresses like prose."""
    source = random.Random(SEED)
    letters = "eeettaaooiinnsshrdlcumwfgypb"
    words = ["".join(source.choices(letters, k=source.randint(2, 10))) for _ in range(VOCABULARY)]
    weights = [1 / rank for rank in range(1, VOCABULARY + 1)]
    return " ".join(source.choices(words, weights, k=WORDS))


def ycsb_value(source: random.Random) -> str:
    """Return 100 random characters."""
    return base64.b64encode(source.randbytes(75)).decode()


@dataclass(frozen=True)
class Dataset:
    """The documents of a comparison, and the cache that each store gets for them.

    Attributes:
        count: The number of documents to load.
        cache_mb: The size of the cache. With None, the stores keep their standard settings.
        text_size: The characters of prose that are added to the five usual fields.
        ycsb: Use YCSB's records instead, which have hashed ids and ten fields.
    """

    count: int
    cache_mb: int | None = None
    text_size: int = 0
    ycsb: bool = False

    def tuning(self) -> Tuning | None:
        if self.cache_mb is None:
            return None
        return Tuning(self.cache_mb, large_documents=self.ycsb or self.text_size > 0)

    def id(self, number: int) -> str:
        return document_id(fnv64(number) if self.ycsb else number)

    def fields(self, number: int, source: random.Random) -> Fields:
        if self.ycsb:
            return {name: ycsb_value(source) for name in YCSB_FIELDS}
        fields = document(number, revision=source.getrandbits(8))
        if self.text_size:
            start = source.randrange(len(_prose()) - self.text_size)
            fields["text"] = _prose()[start : start + self.text_size]
        return fields
