"""Seeded random documents, filters, sorts and groups, over all value types and odd field names."""

import math
import random
import re
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal

_TIME = datetime(2024, 2, 29, 12, 0, 0, 1, UTC)
NUMBERS = [0, 1, 2, -3, 7, 2**31, 2**53 + 1, 1.0, 2.5, -0.0, 0.1, 0.2, 0.3, -7.75, 2.0**53]
EXTREMES = [2**63 - 1, -(2**63), 2.0**63, 1e-300, 1e300, math.inf, -math.inf, math.nan]
STRINGS = [
    "",
    "a",
    "ab",
    "b",
    "AB",
    "a\n",
    "a\nb",
    "\r\nb",
    "a\0b",
    "é",
    "aé",
    "😀",
    "\uffff",
    "$a",
]
STRINGS += ["a.b", "a|b", "K", "\u212a", "7", "É", "\u0130", "\u0131", "a b"]
TIMES = [_TIME, _TIME + timedelta(microseconds=1), datetime.min.replace(tzinfo=UTC)]
TIMES += [(_TIME + timedelta(days=1)).astimezone(timezone(timedelta(hours=2)))]
SCALARS = [*NUMBERS, *EXTREMES, *STRINGS, *TIMES, None, None, None, True, False, b"", b"b", b"aa"]
DECIMALS = [*map(Decimal, ["1.00", "2.5", "0.1", "-7.750", "0E-9", "1E+127", "9" * 34])]
NAIVE_TIMES = [_TIME.replace(tzinfo=None), _TIME.date(), datetime(2024, 2, 29), date.min]
NAIVE_TIMES += [datetime.max]
NAMES = ["a", "a", "a", "b", "b", "c", "_v", "_id", "$x", "~", "0", "é\0", "a.b", ""]
PATHS = ["a", "a", "a", "b", "b", "c", "a.a", "a.b", "b.a", "a.b.a", "a.0", "a.0.b", "0", "_v"]
PATHS += ["a.1", "a.00", "a.b.0"]
PATHS += ["_v.v", "a._id", "a.$x", "~", "é\0", "_id", "number", "text", "time", "tags"]
TYPES = ["null", "bool", "int", "double", "number", "date", "bytes", "string", "array", "object", 9]
BIT_TESTS = ["$bitsAllSet", "$bitsAnySet", "$bitsAllClear", "$bitsAnyClear"]
PATTERN_PARTS = [
    "a",
    "b",
    "B",
    "k",
    "é",
    "😀",
    "\0",
    "\n",
    r"\n",
    r"\.",
    r"\|",
    r"\$",
    ".",
    "^",
    "$",
]
PATTERN_PARTS += ["|", "a?", "é?", "a{0,1}", ".*", "b+", "[ab]", "[^a]", "[a-é]", "(a|b)", "(?:a)"]
PATTERN_PARTS += [r"\w", r"\d", "(a)*", "(?i)", ".{2}", " ", "[^\r]"]
PATTERN_PARTS += [r"\b", r"\S+", r"[^\W\d]", r"\Z", "(?!a)", "(ab)?", ".+?", "i", "É", "[h-k]"]


class RandomQueries:
    def __init__(self, seed, native_types=False) -> None:
        self.decimals, self.naive_times = (DECIMALS, NAIVE_TIMES) if native_types else ([], [])
        self.scalars, self.types = SCALARS, TYPES
        if native_types:
            self.scalars = SCALARS + 3 * (DECIMALS + NAIVE_TIMES + TIMES)
            self.types = [*TYPES, "decimal", "naive_date", "naive_time"]
        self.random = random.Random(seed)
        self.choice = self.random.choice

    def some(self, make, low, high) -> list:
        return [make() for _ in range(self.random.randint(low, high))]

    def value(self, depth=0):
        kind = self.random.random()
        if depth > 2 or kind < 0.6:
            return self.choice(self.scalars if kind < 0.4 or depth > 2 else [1, 2, "a", None])
        if kind < 0.8:
            return self.some(lambda: self.value(depth + 1), 0, 3)
        return self.object(depth + 1, 3)

    def object(self, depth, size) -> dict:
        return dict(self.some(lambda: (self.choice(NAMES), self.value(depth)), 0, size))

    def document(self) -> dict:
        """The fields with words for names are regular, so that MongoDB can sort and group them."""
        regular = {
            "number": self.choice([*NUMBERS[:5], *NUMBERS[7:-1], *self.decimals[:3], None, "a"]),
            "text": self.choice(STRINGS),
            "time": self.choice(TIMES[:3] + self.naive_times),
            "tags": self.some(lambda: self.choice([1, 2, "a", "b", None]), 0, 3),
        }
        present = {name: each for name, each in regular.items() if self.random.random() < 0.9}
        nested = self.some(lambda: self.choice([self.value(1), self.object(1, 3)]), 0, 3)
        return {"a": nested} | self.object(0, 6) | present

    def pattern(self) -> re.Pattern:
        text = self.choice(["", "^"]) + "".join(self.some(lambda: self.choice(PATTERN_PARTS), 0, 3))
        try:
            return re.compile(text, self.choice([0, 0, 0, 0, re.I, re.M, re.S, re.X]))
        except re.error:
            return self.pattern()

    def item(self):
        """An item of $in or $all, in which an object with a name such as `$x` is an error."""
        return self.pattern() if self.random.random() < 0.1 else self.value(1)

    def operators(self, depth) -> dict:
        return dict(self.operator(depth) for _ in range(self.choice([1, 1, 1, 1, 1, 2])))

    def operator(self, depth) -> tuple:
        arguments = {
            **dict.fromkeys(["$eq", "$ne"], self.value),
            **dict.fromkeys(["$gt", "$gte", "$lt", "$lte"], lambda: self.value(2)),
            **dict.fromkeys(["$in", "$nin"], lambda: self.some(self.item, 0, 4)),
            "$all": lambda: self.some(lambda: self.all_item(depth), 0, 2),
            "$exists": lambda: self.choice([True, False, 0, 1.5]),
            "$type": lambda: self.some(lambda: self.choice(self.types), 1, 2),
            "$size": lambda: self.choice([0, 1, 2.0, 2**40]),
            "$mod": lambda: [self.choice([1, 2, -1, -3, 2.5, 2**62]), self.choice([0, 1, -1])],
            self.choice(BIT_TESTS): lambda: self.choice([0, 3, [1, 70], b"b"]),
            "$regex": self.pattern,
        }
        if depth < 3:
            arguments["$not"] = lambda: self.operators(depth + 1)
            arguments["$elemMatch"] = lambda: self.element(depth)
        name = self.choice([*arguments, *list(arguments)[-2:]])
        return name, arguments[name]()

    def element(self, depth) -> dict:
        return self.choice([self.operators, self.filter])(depth + 1)

    def all_item(self, depth):
        is_condition = depth < 3 and self.random.random() < 0.2
        return {"$elemMatch": self.element(depth)} if is_condition else self.item()

    def filter(self, depth=0) -> dict:
        return dict(self.condition(depth) for _ in range(self.choice([0, *[1] * 12, 2, 2])))

    def condition(self, depth) -> tuple:
        kind = self.random.random()
        if kind < 0.15 and depth < 3:
            branches = self.some(lambda: self.filter(depth + 1), 1, 3)
            return self.choice(["$and", "$or", "$nor"]), branches
        if 0.15 < kind < 0.17:
            return "$expr", {"$gt": ["$a", "$b"]}
        path = self.choice(PATHS if kind < 0.6 else ["a", "a", "b", "a.a", "a.b"])
        if path == "_id":  # its operands must be strings
            text = self.choice(["", "a", "d1", "é"])
            return path, self.choice([text, self.pattern(), {"$gt": text}, {"$nin": [text]}])
        return path, self.item() if kind < 0.3 else self.operators(depth)

    def sort(self) -> list:
        paths = dict.fromkeys(self.some(lambda: self.choice(PATHS + PATHS[-4:] * 4), 1, 3))
        return [(path, self.choice([1, -1])) for path in paths]

    def group(self) -> dict:
        def path():
            return "$" + self.choice(PATHS + PATHS[-4:-1] * 12)

        def accumulator():
            if self.random.random() < 0.2:
                return {self.choice(["$sum", "$avg"]): self.choice([1, 0.1, 2**62, math.inf])}
            return {self.choice(["$sum", "$avg", "$min", "$max"]): path()}

        key = self.choice([None, path(), path(), {"x": path()}, {"x": path(), "y": path()}])
        return {"_id": key, "count": {"$count": {}}, "first": accumulator(), "_v": accumulator()}
