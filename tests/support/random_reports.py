"""Generates orders, and random reports on them. Some fields and operands are awkward on purpose."""

import random
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal

START = datetime(2018, 1, 1, tzinfo=UTC)
WORDS = ["pen", "Ink", " pad ", "é-ü", "$price", "", "a-b-c"]
ODD = [
    None, True, -0.0, 2.5, 2**63 - 1, -(2**63), 2**53 + 1, 1e300, float("inf"), "x", b"b", b"aa",
    [], [3, 1], [[1], None], {}, {"a": 1, "b": 2}, {"b": 2, "a": 1}, {"_id": 1, "$a": START},
]  # fmt: skip
ZONES = ["UTC", "+05:30", "-03", "Europe/Oslo", "America/Sao_Paulo", "Australia/Lord_Howe"]
UNITS = ["year", "quarter", "month", "week", "day", "hour", "minute", "second", "millisecond"]
PARTS = [
    "$year",
    "$month",
    "$dayOfMonth",
    "$dayOfWeek",
    "$week",
    "$isoWeek",
    "$hour",
    "$millisecond",
]
NAMES = ["x", "y", "_v", "~z", "price", "at"]
KINDS = ["number", "number", "text", "time", "flag", "list", "any"]


class RandomReports(random.Random):
    """`paths` has the kind of value that each path usually holds after the stages so far."""

    def __init__(self, seed: int, native_types: bool) -> None:
        super().__init__(seed)
        self.native_types, self.paths = native_types, {}

    def __new__(cls, *_):
        return super().__new__(cls)

    # --- documents ---

    def moment(self, days: int = 400) -> datetime:
        moment = START + timedelta(days=days) * self.random()
        moment = moment.replace(microsecond=self.choice([0, 1000, 999_999, moment.microsecond]))
        return moment.astimezone(timezone(timedelta(hours=self.choice([0, 0, 1, -7]))))

    def money(self):
        cents = self.randrange(-500, 10000) * 10 + 5
        return Decimal(cents).scaleb(-3) if self.native_types else cents / 1000

    def order(self) -> dict:
        at, born = self.moment(), self.moment(-40000)
        fields = {
            "price": self.money(),
            "rate": self.uniform(-2, 2),
            "n": self.randrange(-2, 6),
            "_v": self.choice(WORDS),
            "customer": f"c{self.randrange(8)}",
            "at": at,
            "born": born.date() if self.native_types else born,
            "seen": born.replace(tzinfo=None) if self.native_types else self.moment(2_900_000),
            "ship": {"_id": self.randrange(3), "city": self.choice(WORDS), "at": self.moment()},
            "odd": self.choice(ODD),
        }
        kept = {name: value for name, value in fields.items() if self.random() < 0.95}
        lines = [{"price": self.money(), "at": at} for _ in range(self.randrange(3))]
        lists = {"tags": self.sample(WORDS, self.randrange(3)), "lines": lines}
        return kept | lists | ({self.choice(list(fields)): None} if self.random() < 0.3 else {})

    def customer(self) -> dict:
        return {"city": self.choice([*WORDS, None, [], WORDS[:2]]), "since": self.moment()}

    # --- expressions ---

    def path(self, kind: str = "any") -> str:
        kind = "any" if self.random() < 0.02 else kind
        return self.choice([p for p, k in self.paths.items() if kind in ("any", k)] or ["absent"])

    def value(self, kind: str, depth: int = 2):
        if depth <= 0 or self.random() < 0.3:
            return (
                f"${self.path(kind)}" if self.random() < 0.85 else {"$literal": self.constant(kind)}
            )

        def inner(kind=kind):
            return self.value(kind, depth - 1)

        if self.random() < 0.85:
            return self.choice(getattr(self, f"_{kind}")(inner))
        branches = [{"case": inner("flag"), "then": inner()}]
        return self.choice([
            {"$cond": [inner("flag"), inner(), self.choice([inner(), None, "$$REMOVE"])]},
            {"$ifNull": [inner(), inner()]},
            {"$switch": {"branches": branches, "default": inner()}},
            {"$let": {"vars": {"v0": inner()}, "in": "$$v0"}},
            {self.choice(["$min", "$max"]): [inner(), inner()]},
        ])  # fmt: skip

    def constant(self, kind: str):
        times = [self.moment(), *[date(1990, 5, 1)] * self.native_types]
        known = {"number": [0, 3, -7, 1.1, self.money()], "text": WORDS, "time": times}
        return self.choice(known.get(kind, [WORDS, []] if kind == "list" else ODD))

    def _zone(self) -> dict:
        return {"timezone": self.choice(ZONES)} if self.random() < 0.3 else {}

    def _number(self, inner) -> list:
        span = {"startDate": inner("time"), "endDate": inner("time"), "unit": self.choice(UNITS)}
        return [
            {self.choice(["$add", "$multiply"]): [inner() for _ in range(self.choice([2, 2, 3]))]},
            {self.choice(["$subtract", "$divide", "$mod", "$sum", "$avg"]): [inner(), inner()]},
            {self.choice(["$abs", "$floor", "$ceil", "$toDouble", "$toInt", "$sqrt"]): inner()},
            {self.choice(["$round", "$trunc"]): [inner(), self.randrange(3)]},
            {self.choice(["$size", "$sum", "$avg"]): [inner("list")]},
            {self.choice(PARTS): {"date": inner("time"), **self._zone()}},
            {"$subtract": [inner("time"), inner("time")]},
            {"$dateDiff": span | self._zone()},
            {"$strLenCP": {"$toUpper": inner("text")}},
        ]

    def _text(self, inner) -> list:
        format = self.choice([{}, {"format": "%Y-%m"}, {"format": "%G %V %U %u %w %j %b %B %L%%"}])
        return [
            {"$concat": [inner(), inner()]},
            {self.choice(["$toLower", "$toUpper", "$toString"]): inner()},
            {
                self.choice(["$substrCP", "$substr"]): [
                    inner(),
                    self.randrange(3),
                    self.randrange(3),
                ]
            },
            {self.choice(["$trim", "$ltrim"]): {"input": inner()}},
            {"$replaceAll": {"input": inner(), "find": "-", "replacement": inner()}},
            {"$dateToString": {"date": inner("time"), **format, **self._zone()}},
        ]

    def _time(self, inner) -> list:
        unit = {"unit": self.choice(UNITS)}
        bins = {"binSize": self.choice([1, 1, 5]), "startOfWeek": self.choice(["mon", "Sunday"])}
        shift = {"startDate": inner(), "amount": self.choice(["$n", 13]), **unit}
        return [
            {"$dateTrunc": {"date": inner(), **unit, **bins, **self._zone()}},
            {self.choice(["$dateAdd", "$dateSubtract"]): shift},
            {"$dateTrunc": {"date": self._moved(inner), **unit}},
            {"$toDate": self.choice(["$n", {"$dateToString": {"date": inner()}}])},
            {"$dateFromParts": {"year": {"$year": inner()}, "month": {"$abs": "$n"}, "day": 31}},
        ]

    def _moved(self, inner) -> dict:
        return {self.choice(["$add", "$subtract"]): [inner("time"), self.choice(["$n", 10**10])]}

    def _flag(self, inner) -> list:
        kind = self.choice(KINDS)
        comparison = {self.choice(["$eq", "$ne", "$lt", "$gte"]): [inner(kind), inner(kind)]}
        return [
            *[comparison] * 4,
            {"$lt": [inner("time"), self._moved(inner)]},
            {self.choice(["$and", "$or"]): [inner(), inner("any")]},
            {self.choice(["$not", "$isArray", "$isNumber"]): [inner("any")]},
            {"$in": [inner("text"), inner("list")]},
        ]

    def _list(self, inner) -> list:
        each = self.choice(["$$this", "$$this.at", {"it": "$$this.since"}, inner("any")])
        return [
            {"$map": {"input": inner(), "in": each}},
            {"$filter": {"input": inner(), "cond": {"$gt": [each, {"$literal": self.moment()}]}}},
            {"$slice": [inner(), self.choice([1, -1, 0])]},
            {"$split": [inner("text"), "-"]},
            [inner("time"), inner("number")],
        ]

    def _any(self, inner) -> list:
        return [
            inner(self.choice(KINDS)),
            {"b": inner("time"), "_id": inner("text")},
            {self.choice(["$first", "$last", "$max"]): [inner("list")]},
            "$$ROOT",
        ]

    # --- stages ---

    def restart(self) -> None:
        paths = {
            "number": "price rate n ship._id",
            "text": "_id _v customer ship.city",
            "time": "at ship.at born seen",
            "list": "tags lines lines.price",
            "any": "odd ship",
        }
        self.paths = {path: kind for kind, names in paths.items() for path in names.split()}

    def pipeline(self) -> list:
        """The order of a query's matches is unspecified, so they are sorted."""
        self.restart()
        head = [self._match(), self._sort()]
        kinds = [self._set, self._group, self._group, self._unwind, self._lookup, self._other]
        stages = [*self.choice([[], [], head, [*head, {"$skip": 2}, {"$limit": 9}]])]
        stages.append(self.choice(kinds)())
        kinds += [self._match, self._sort, self._slice]
        for _ in range(self.randrange(4)):
            stage = self.choice(kinds)()
            stages += [self._sort(), stage] if "$skip" in stage else [stage]
        if self.random() < 0.05:
            stages.append({"$facet": {"a": [self._sort(), self._slice()], "_v": [self._group()]}})
        return stages

    def _match(self) -> dict:
        kind = self.choice(["number", "text", "time"])
        plain = {self.path(kind): {self.choice(["$lt", "$gte", "$ne"]): self.constant(kind)}}
        return {"$match": self.choice([plain, {"$expr": self.value("flag")}])}

    def _sort(self) -> dict:
        paths = [self.path(self.choice(["number", "text", "time", "key"])) for _ in range(2)]
        return {"$sort": {path: self.choice([1, -1]) for path in paths[: self.randint(1, 2)]}}

    def _slice(self) -> dict:
        return {self.choice(["$skip", "$limit"]): self.randint(1, 6)}

    def _set(self) -> dict:
        kinds = {name: self.choice(KINDS) for name in self.sample([*NAMES, "_id", "ship.x"], 2)}
        fields = {name: self.value(kind) for name, kind in kinds.items()}
        if self.random() < 0.5:
            self.paths |= kinds
            return {"$set": fields}
        kept = self.path()
        self.paths = {kept: self.paths.get(kept), **kinds}
        return {"$project": {**self.choice([{}, {"_id": 0}]), kept: 1, **fields}}

    def _group(self) -> dict:
        one, two = (
            self.value(self.choice(["text", "time", "flag", "number"]), 1) for _ in range(2)
        )
        fields, kinds = {}, {"_id": "key"}
        for name in self.sample(NAMES, self.randrange(4)):
            operator = self.choice("$sum $sum $avg $min $max $first $last $push $addToSet".split())
            kind = "number" if operator in ("$sum", "$avg") else self.choice(KINDS)
            fields[name] = {operator: [self.value(kind, 1)]}
            kinds[name] = "list" if operator in ("$push", "$addToSet") else kind
            if self.random() < 0.15:
                fields[name], kinds[name] = self._ranked(self.value(kind, 1)), "any"
        buckets = {"groupBy": self.value("number", 1), "boundaries": [0, 2, 50], "default": "rest"}
        self.paths = kinds
        return self.choice([
            *({"$group": {"_id": key, **fields}} for key in (None, one, {"b": one, "a": two}, {"a": one})),
            {"$bucket": {**buckets, "output": fields}},
            {"$sortByCount": one},
        ])  # fmt: skip

    def _ranked(self, value) -> dict:
        ranking = {"sortBy": self._sort()["$sort"], "output": value}
        return self.choice([
            {self.choice(["$top", "$bottom"]): ranking},
            {self.choice(["$topN", "$bottomN"]): {"n": 2, **ranking}},
            {self.choice(["$firstN", "$lastN"]): {"n": 2, "input": value}},
        ])  # fmt: skip

    def _unwind(self) -> dict:
        path = self.path(self.choice(["list", "list", "any"]))
        self.paths |= {path: "any", f"{path}.at": "time", f"{path}.since": "time"}
        options = [{}, {"preserveNullAndEmptyArrays": True}, {"includeArrayIndex": "n"}]
        return {"$unwind": {"path": f"${path}", **self.choice(options), **self.choice(options)}}

    def _lookup(self) -> dict:
        local, foreign = self.choice([("customer", "_id"), (self.path(), "city"), ("tags", "city")])
        self.paths |= {"buyer": "list", "buyer.since": "list", "buyer._id": "list"}
        name = "buyer" if self.random() < 0.7 else f"{self.path()}.buyer"
        paths = {"localField": local, "foreignField": foreign, "as": name}
        return {"$lookup": {"from": "customers", **paths}}

    def _other(self) -> dict:
        root = self.choice([{"$ifNull": ["$ship", {}]}, self.value("any", 1)])
        return self.choice([{"$unset": self.path()}, {"$replaceWith": root}, {"$count": "n"}])
