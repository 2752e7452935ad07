"""Random documents, filters, updates and definitions for the workload (workload.py).

The ranges are small, so that calls meet the same documents and sort keys tie. Some values are
invalid, so that calls are rejected.
"""

import random
import re
from collections.abc import Callable, Iterator, Sequence
from datetime import date, datetime
from decimal import Decimal
from typing import Any

from velocity._core.errors import VelocityError
from velocity.py.records.operation import BatchOperation
from velocity.py.records.results import Compare
from velocity.py.schema.definition import Schema
from velocity.py.tools.simulation.extremes import ARGUMENT_ERRORS, UNSUPPORTED, distorted

JOBS, LOCKS, SCRATCH = "jobs", "locks", "scratch"  # only the last is ever dropped
IDS = 24
LARGE = 600_000  # bytes of a document that exceeds the memory limit of the smallest node
RAND: dict[str, Any] = {"$rand": {}}
DISTORTED = 0.15  # the share of calls with an extreme or invalid argument
# Some equal each other, or the numbers of other documents.
NATIVE = Decimal("1.00"), Decimal("0.1"), Decimal("9" * 34), date(2026, 3, 1), datetime(2026, 3, 1)


class DistortedCallError(VelocityError):
    """A call with an extreme argument has raised one of ARGUMENT_ERRORS."""


class Arguments:
    """Draws the parts of calls from a seeded generator."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)

    def one_of(self, *choices: Any) -> Any:
        return self.random.choice(choices)

    def rarely(self, rare: Any, usual: Any, chance: float = 0.05) -> Any:
        return rare if self.random.random() < chance else usual

    def shuffled(self, deck: Sequence[str]) -> Iterator[str]:
        """Yield every item before the deck is reshuffled, endlessly."""
        while True:
            yield from self.random.sample(deck, len(deck))

    def call(self, function: Callable[..., Any], args: Any, kwargs: dict[str, Any]) -> None:
        """Call a function, sometimes with an extreme value in one of these arguments."""
        if not (args or kwargs) or self.random.random() >= DISTORTED:
            function(*args, **kwargs)
            return
        values = distorted([*args, *kwargs.values()], self.random)
        try:
            function(*values[: len(args)], **dict(zip(kwargs, values[len(args) :])))
        except ARGUMENT_ERRORS as error:
            raise DistortedCallError(str(error)) from error

    def collection(self) -> Any:
        return self.one_of(JOBS, JOBS, JOBS, LOCKS, SCRATCH)

    def id(self) -> Any:
        return self.rarely("", f"d{self.random.randrange(IDS)}", 0.01)

    def ids(self, most: int = 4) -> list[str]:
        return [f"d{n}" for n in self.random.sample(range(IDS), self.random.randint(1, most))]

    def state(self) -> Any:
        return self.one_of("new", "new", "running", "done")

    def ttl(self) -> Any:
        return self.rarely(self.one_of(0.01, 0.2, 1.5, 3600, 3600, -1), None, 0.25)

    def limit(self) -> Any:
        return self.one_of(None, None, 1, 2, 5)

    def flag(self) -> bool:
        return self.random.random() < 0.3

    def fields(self) -> dict[str, Any]:
        fields = {
            "state": self.state(),
            "rank": self.rarely(self.one_of(*NATIVE), self.one_of(0, 0, 1, 1.0, 2), 0.1),
            "n": self.rarely("text", self.random.randrange(5), 0.02),
            "tags": self.random.sample("abcd", self.random.randrange(4)),
            "serial": self.random.randrange(400),
        }
        if self.random.random() < 0.1:
            del fields[self.one_of(*fields)]
        elif self.random.random() < 0.02:
            fields["other"] = self.one_of(*UNSUPPORTED)
        return fields

    def document(self) -> dict[str, Any]:
        """Like `fields`, but sometimes large."""
        return {**self.fields(), "data": bytes(self.rarely(LARGE, 8, 0.2))}

    def pairs(self) -> list[tuple[str, dict[str, Any]]]:
        return [(id, self.fields()) for id in self.ids(self.one_of(2, IDS))]

    def sort(self) -> Any:
        return self.one_of(None, "rank", "rank", "-rank", ["state", "-rank"], "tags", "missing")

    def filter(self) -> Any:
        state, rank = self.state(), self.rarely(self.one_of(*NATIVE), self.random.randrange(3), 0.2)
        closed = self.one_of(
            {},
            {"state": state},
            {"state": state},
            {"state": state, "rank": {"$gte": rank}},
            {"$or": [{"rank": rank}, {"tags": "a"}]},
            {"tags": {"$in": ["b", "c"]}},
            {"serial": self.random.randrange(400)},
            {"_id": self.id()},
        )
        evaluated = self.one_of(
            {"$sampleRate": 0.5},
            {"state": state, "$expr": {"$lt": [RAND, 0.5]}},
            {"$expr": {"$lt": ["$at", "$$NOW"]}},
            {"$expr": {"$gt": [{"$divide": [4, "$n"]}, 1]}},  # fails for some documents
            {"state": {"$regex": "^(n|r)"}},
            {"state": re.compile("N", re.IGNORECASE)},
            {"state": {"$unknown": 1}},
        )
        return self.rarely(evaluated, closed, 0.35)

    def update(self) -> Any:
        state, tag = self.state(), self.one_of(*"abcd")
        zone = self.one_of("Europe/Oslo", "Asia/Kolkata", "+02:00")
        return self.one_of(
            {"state": state},
            {"$set": {"state": state}, "$inc": {"n": 1}},
            {"$set": {"state": state}, "$currentDate": {"at": True}},
            {"$set": {"serial": self.random.randrange(400)}, "$setOnInsert": {"rank": 0}},
            {"$min": {"rank": 1}, "$max": {"n": 2}, "$unset": {"at": ""}},
            {"$addToSet": {"tags": {"$each": [tag, "d"]}}},
            {"$push": {"tags": {"$each": [tag], "$sort": 1, "$slice": -3}}},
            {"$pull": {"tags": {"$regex": f"[a{tag}]"}}},
            {"$set": {"tags.$[]": tag}},
            {"$mul": {"n": -1}, "$rename": {"luck": "former"}},
            {"$inc": {"state": 1}},
            {self.one_of("$inc", "$mul", "$max"): {"rank": self.one_of(*NATIVE)}},
            {self.one_of("$set", "$addToSet"): {"other": self.one_of(*UNSUPPORTED)}},
            [{"$set": {"luck": RAND}}],
            [{"$set": {"luck": RAND, "at": "$$NOW"}}],
            [{"$set": {"hour": {"$hour": {"date": "$$NOW", "timezone": zone}}}}],
            [{"$set": {"tags": {"$setUnion": ["$tags", [tag, "b", "c"]]}}}],
        )

    def pipeline(self) -> list[Any]:
        other = self.collection()
        last = self.one_of(
            {"$group": {"_id": "$rank", "first": {"$first": "$serial"}}},
            {"$sample": {"size": 2}},
            {"$lookup": {"from": other, "localField": "n", "foreignField": "n", "as": "same"}},
            {"$out": other},
            {"$merge": {"into": other}},
        )
        return [{"$match": self.filter()}, {"$project": {"data": 0}}, last]

    def operation(self) -> BatchOperation:
        name, id, ttl = self.one_of(JOBS, JOBS, LOCKS), self.id(), self.ttl()
        filter, limit = self.filter(), self.limit()
        operation: BatchOperation = self.one_of(
            BatchOperation(self.one_of("put", "put", "insert", "replace"), name, id, self.fields()),
            BatchOperation("put", name, id, self.fields(), ttl),
            BatchOperation("update", name, id, self.update()),
            BatchOperation("delete", name, id),
            BatchOperation("update", name, None, self.update(), None, filter, limit, self.flag()),
            BatchOperation("delete", name, filter=filter, limit=limit or 1),
        )
        return operation

    def operations(self) -> list[BatchOperation]:
        return [self.operation() for _ in range(self.random.randint(1, 3))]

    def comparison(self) -> Any:
        name, id = self.one_of(JOBS, LOCKS), self.id()
        return self.one_of(
            Compare(name, id, exists=self.flag()),
            Compare(name, id, version=self.random.randrange(3)),
            Compare(name, id, {"state": self.state()}),
        )

    def schema(self) -> Any:
        return self.one_of(
            None,
            None,
            Schema().add_field("state", "string", default="new", indexed=True, fulltext=True),
            Schema().add_field("n", "int", required=self.flag()),
            Schema().add_field("serial", "int", unique=True),
            Schema().add_field("owner", "string", default="nobody", fulltext=True),
        )

    def index(self) -> Any:
        """The fields, uniqueness, filter and name of an index."""
        return self.one_of(
            ("state", False, None, "a"),
            (["state", "rank"], False, None, "b"),
            ("-rank", False, None, "c"),
            ("rank", False, {"state": "new"}, "c"),
            ("tags", False, None, "d"),
            ("state", False, {"rank": {"$gt": Decimal("0.1")}}, "d"),
            ("serial", True, None, "e"),
        )
