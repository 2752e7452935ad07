"""Seeded random documents, expressions and pipelines for the operators of the core's evaluator."""

import math
import random
from datetime import UTC, datetime, timedelta, timezone

INTS = [0, 1, -1, 2, 3, 7, 112, -17, 40_000, 2**31, 2**53, 2**53 + 1, 2**62, 2**63 - 1, -(2**63)]
FLOATS = [0.0, -0.0, 0.1, 1.0, -0.5, 2.5, 3.0, 2.0**53, 2.0**63, 1e300, 5e-324]
SPECIAL = [math.nan, math.inf, -math.inf]
STRINGS = ["", "a", "ab", "b", "k1", "k2", "é", "a\0", "z" * 70, "ü" * 200]
TIMES = [
    datetime(2026, 1, 1, tzinfo=UTC),
    datetime(2026, 1, 1, 2, tzinfo=timezone(timedelta(hours=2))),
    datetime(2024, 2, 29, 23, 59, 59, 999_999, tzinfo=UTC),
    datetime(2020, 12, 31, 22, 30, tzinfo=timezone(timedelta(hours=-5))),
    datetime(1969, 12, 31, 23, 59, 59, 500, tzinfo=UTC),
    datetime(1, 1, 1, tzinfo=UTC),
    datetime(9999, 12, 31, 23, tzinfo=UTC),
]
PARTS = (
    "$year $month $dayOfMonth $dayOfWeek $dayOfYear $week $isoWeekYear $isoWeek $isoDayOfWeek "
    "$hour $minute $second $millisecond"
).split()
UNITS = "year quarter month week day hour minute second millisecond".split()
COMPARISONS = ["$eq", "$ne", "$lt", "$lte", "$gt", "$gte"]
# The fields that usually hold each kind of value. "x" and "y" are also set by stages.
PATHS = {
    "number": ["n", "m", "o.n", "x"],
    "time": ["t", "o.t"],
    "list": ["l", "items", "items.n", "o.l", "y"],
    "any": [
        "a",
        "s",
        "n",
        "t",
        "l",
        "o",
        "_id",
        "a.a",
        "a.a.n",
        "o.s",
        "items.s",
        "x",
        "y.n",
        "no",
    ],
}
NAMES = ["x", "y", "n", "s", "l", "o", "_id"]


class RandomPipelines(random.Random):
    """`noise` is the share of values that have another type than their use expects."""

    def __init__(self, seed: int, noise: float, strings: list[str] = STRINGS) -> None:
        super().__init__(seed)
        self.noise, self.strings = noise, strings

    def some(self, make, least: int = 0, most: int = 3) -> list:
        return [make() for _ in range(self.randint(least, most))]

    # --- values

    def value(self, kind: str = "any", depth: int = 2):
        if kind == "any" or self.random() < self.noise:
            kinds = ["number", "number", "string", "time", "other"] + ["list", "object"] * depth
            kind = self.choice(kinds)
        if kind == "number":
            if self.random() < 0.8:
                return self.choice([self.randint(-3, 9), self.randint(-40, 40) / 8])
            return self.choice([*INTS, *FLOATS, *SPECIAL, self.uniform(-9, 9)])
        if kind == "time":
            if self.random() < self.noise:
                return self.choice(TIMES)
            return self.choice(TIMES[:5]) + timedelta(hours=self.randint(-9, 9) ** 5)
        if kind == "list":
            return self.some(lambda: self.value("any", max(depth - 1, 0)))
        if kind == "object":
            names = self.sample(["a", "n", "s"], self.randint(0, 3))
            return {name: self.value("any", max(depth - 1, 0)) for name in names}
        return self.choice(
            self.strings if kind == "string" else [None, None, True, False, b"", b"a"]
        )

    def fields(self, kinds: dict[str, str]) -> dict:
        names = self.sample(list(kinds), len(kinds))
        return {name: self.value(kinds[name]) for name in names if self.random() >= self.noise}

    def document(self) -> dict:
        kinds = {"n": "number", "m": "number", "t": "time", "l": "list", "s": "string", "a": "any"}
        document = self.fields(kinds)
        nested = {
            "o": self.fields({"n": "number", "t": "time", "l": "list", "s": "string"}),
            "items": self.some(lambda: self.fields({"n": "number", "s": "string"})),
        }
        for name, value in nested.items():
            document[name] = self.value() if self.random() < self.noise else value
        if self.random() < self.noise:
            document["_id"] = self.value()
        return document

    # --- expressions

    def expression(self, kind: str = "any", depth: int = 2):
        if self.random() < self.noise / 2:
            kind = "any"
        if not depth or self.random() < 0.3:
            if self.random() < 0.75:
                return "$" + self.choice(PATHS[kind])
            return self.choice([{"$literal": self.value(kind)}] * 9 + ["$$REMOVE"])

        def of(inner: str = kind):
            return self.expression(inner, depth - 1)

        general = [
            lambda: {"$cond": [of("any"), of(), of()]},
            lambda: {"$cond": {"if": self.condition(depth - 1), "then": of(), "else": of()}},
            lambda: {"$ifNull": self.some(of, 2)},
            lambda: self._switch(of),
        ]
        return self.choice(general + self._makers(kind, of, depth))()

    def _switch(self, of) -> dict:
        spec = {"branches": self.some(lambda: {"case": of("any"), "then": of()}, 1)}
        return {"$switch": spec if self.random() < 0.2 else {**spec, "default": of()}}

    def _makers(self, kind: str, of, depth: int) -> list:
        zone = self.choice([{}, {}, {"timezone": self.choice(["UTC", "+05:30", "-11"])}])
        if kind == "number":
            return [
                lambda: {self.choice(["$add", "$multiply"]): self.some(of, 0, 4)},
                lambda: {self.choice(["$add", "$multiply", "$subtract", "$divide"]): [of(), of()]},
                lambda: {self.choice(["$floor", "$ceil"]): of()},
                lambda: {"$subtract": [of("time"), of("time")]},
                lambda: {"$size": [of("list")]},
                lambda: {self.choice(["$sum", "$avg"]): self.some(lambda: of("any"))},
                lambda: {
                    self.choice(PARTS): {"date": of("time"), **zone} if zone else [of("time")]
                },
            ]
        if kind == "time":
            bins = {
                "binSize": self.choice([1, 1, 2, 7]),
                "startOfWeek": self.choice(["mon", "Sun"]),
            }
            return [
                lambda: {"$add": self.sample([of(), *self.some(lambda: of("number"), 2, 2)], 3)},
                lambda: {"$subtract": [of(), of("number")]},
                lambda: {"$dateTrunc": {"date": of(), "unit": self.choice(UNITS), **bins, **zone}},
            ]
        if kind == "list":
            return [lambda: self.some(lambda: of("any"))]
        return [
            lambda: self.expression(self.choice(["number", "number", "time", "list"]), depth),
            lambda: self.condition(depth),
            lambda: {"$arrayElemAt": [of("list"), self.choice([0, 1, -1, -3, 2.0, "$n"])]},
            lambda: {self.choice(["$first", "$last"]): [of("list")]},
            lambda: {self.choice(["$min", "$max"]): self.some(of)},
            lambda: {"$ifNull": [None, {name: of() for name in self.sample("ans", 2)}]},
        ]

    def condition(self, depth: int = 2) -> dict:
        kind = self.choice(["number", "time", "any"])

        def of(inner: str = kind):
            return self.expression(inner, max(depth - 1, 0))

        return self.choice(
            [
                lambda: {self.choice(COMPARISONS): [of(), of()]},
                lambda: {self.choice(COMPARISONS): [of(), of()]},
                lambda: {self.choice(["$and", "$or"]): self.some(lambda: of("any"))},
                lambda: {"$not": [of("any")]},
                lambda: {"$in": [of("any"), of("list")]},
            ]
        )()

    # --- stages

    def filter(self, depth: int = 1) -> dict:
        path = self.choice([each for each in PATHS["any"] + PATHS["list"] if each != "_id"])
        makers = [
            lambda: {"$expr": self.condition()},
            lambda: {"n": {"$gte": 0}, "$expr": self.condition()},
            lambda: {path: {self.choice(COMPARISONS): self.value(depth=0)}},
            lambda: {path: self.choice([{"$exists": True}, {"$ne": []}, {"$size": 1}, None])},
            lambda: {path: {"$elemMatch": {"n": {"$gt": 0}}}},
        ]
        if depth:
            branches = self.some(lambda: self.filter(0), 1)
            makers.append(lambda: {self.choice(["$and", "$or", "$nor"]): branches})
        return self.choice(makers)()

    def _computed(self, names: list[str]) -> dict:
        kinds = {"x": "number", "n": "number", "y": "list", "l": "list"}
        return {name: self.expression(kinds.get(name, "any")) for name in names}

    def _nested(self, names: list[str]) -> list[str]:
        """Replace some names by paths below them."""
        paths = []
        for name in names:
            below = self.sample(["n", "s", "a.n", "a.s", "l.a"], self.choice([0, 0, 0, 1, 2]))
            paths += [f"{name}.{each}" for each in below if name != "_id"] or [name]
        return self.sample(paths, len(paths))

    def _projection(self) -> dict:
        names = self.sample([*NAMES, "t", "items"], self.randint(1, 6))
        names = self._nested(names)
        if self.random() < 0.25:
            return dict.fromkeys(names[:2], 0)
        computed = self._computed(names[: self.randint(0, 2)])
        return {**dict.fromkeys(names, 1), **self.choice([{}, {"_id": 0}]), **computed}

    def _unwind(self) -> dict:
        path = "$" + self.choice(["items", "items", "l", "y", "a", "o.l"])
        spec = {"path": path, "preserveNullAndEmptyArrays": self.random() < 0.5}
        return {**spec, "includeArrayIndex": "x"} if self.random() < 0.3 else spec

    def _lookup(self) -> dict:
        local, foreign = (
            self.choice(["s", "l", "n", "o.s", "a"]),
            self.choice(["_id", "n", "l", "a"]),
        )
        if self.random() < 0.3:
            equality = {"$match": {"$expr": {"$eq": self.sample([f"${foreign}", "$$v"], 2)}}}
            return {"from": "other", "let": {"v": f"${local}"}, "pipeline": [equality], "as": "y"}
        return {"from": "other", "localField": local, "foreignField": foreign, "as": "y"}

    def stage(self) -> dict:
        count = self.randint(1, 2)
        return self.choice(
            [
                lambda: {"$match": self.filter()},
                lambda: {"$addFields": self._computed(self._nested(self.sample(NAMES, count)))},
                lambda: {"$project": self._projection()},
                lambda: {"$unwind": self._unwind()},
                lambda: {"$lookup": self._lookup()},
            ]
        )()

    def group(self, operators: list[str]) -> dict:
        compound = {"p": self.expression(), "q": self.expression(depth=0)}
        key = self.choice([None, self.expression(), self.expression(), compound])
        spec = {"_id": key, "count": self.choice([{"$sum": 1}, {"$count": {}}])}
        for name in "uv":
            operator = self.choice(operators)
            kind = "number" if operator in ("$sum", "$avg") else "any"
            spec[name] = {operator: [self.expression(kind)]}
        return {"$group": spec}
