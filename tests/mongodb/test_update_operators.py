"""Update operators run in MongoDB, with the results of the embedded engine."""

import random
import re
from collections import Counter
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal

import pytest

import velocity
from support.mongodb import TIMEOUT, new_database
from support.mongodb_traffic import exchanged, received
from support.threads import run_threads

AT = datetime(2024, 2, 29, 12, 0, 0, 123457, UTC)
ZONED = AT.astimezone(timezone(timedelta(hours=5, minutes=45)))
NUMBERS = [0, 1, -1, 2, 7, 1.0, 0.0, 0.1, -2.5, 2**31 - 1]
RARE_NUMBERS = [
    *(-0.0, 2**52 - 1, 2**53 + 1, 2**63 - 1, -(2**63), 1e308, 5e-324, float("nan"), float("inf")),
    *map(Decimal, ["1.50", "-1.5", "0.1", "0.00", "-0", "1E+2", "1E-18", "1E-30", "0E-100"]),
    *map(Decimal, ["9" * 34, "9" * 15 + "." + "9" * 18, "1." + "0" * 33]),
]
SCALARS = [1, 1.0, 2, "a", "$n", "", None, True, AT]
OBJECTS = [{"k": 1, "j": "a"}, {"j": "a", "k": 1.0}, {"k": 2}, {"k": None}, {}, {"j": {"k": [1]}}]
RARE = [
    *RARE_NUMBERS,
    *(ZONED, ZONED + timedelta(1), date(2024, 2, 29), datetime(2024, 2, 29), AT.isoformat()),
    *([ZONED, 1, AT], {"s": ZONED, "n": 1, "z": AT}, b"x", "k" * 1100, [], [[1]], [1, 2], None),
    *({"k": [1]}, {"$n": 1, "a.b": 2}, {"0": {"k": 1}}),
]
COUNTERS = ["n", "f", "_v", "o.n", "o.p.n", "new.n", "o.7", "rows.0.k"]
LISTS = ["tags", "o.tags", "new.tags"]
OTHERS = ["s", "t", "o.s", "o.z", "new.s", "0"]
PATHS = [*COUNTERS, *LISTS, *OTHERS, "o", "o.p", "d", "rows", "tags.1", "tags.5", "rows.k", "_id"]
TYPES = {"f": "float", "d": "decimal", "t": "time", "o": "object", "tags": "array", "rows": "array"}
FIELDS = {"n": {"type": "int", "required": True}, "_v": {"type": "int", "default": 3}, **TYPES}


class Draw(random.Random):
    """Draws documents and updates, with a share of rare values and of paths of the wrong type."""

    rare = 0.0

    def pick(self, usual, rare=RARE):
        return self.choice(rare if self.random() < self.rare else usual)

    def some(self, values, least=0):
        return [self.pick(values) for _ in range(self.randint(least, 4))]

    def document(self):
        inner = {"n": self.number(), "s": self.pick(SCALARS), "tags": self.some(SCALARS)}
        fields = {"f": self.number(), "d": self.pick([Decimal("9.90")], RARE_NUMBERS)}
        fields |= {"o": self.pick([inner]), "s": self.pick(SCALARS), "t": self.choice([AT, ZONED])}
        fields |= {"tags": self.some(SCALARS + OBJECTS)}
        kept = dict(self.sample(list(fields.items()), 5))
        return {"n": self.pick([0, 5], RARE_NUMBERS), **kept, "rows": self.some(OBJECTS[:3], 1)}

    def number(self):
        return self.pick(NUMBERS, RARE_NUMBERS)

    def change(self):
        item, each = self.pick(SCALARS + OBJECTS), {"$each": self.some(SCALARS + OBJECTS)}
        modifiers = {name: self.randint(-4, 4) for name in ("$slice", "$position")}
        modifiers = dict(self.sample(list(modifiers.items()), self.randint(0, 2)))
        ranged = {self.choice(["$gt", "$gte", "$lt", "$lte", "$ne"]): self.pick([1, "a", AT])}
        condition = self.choice([ranged, {self.choice(["$in", "$nin"]): each["$each"]}])
        bits = {name: self.choice([6, -3, 2**40]) for name in self.sample(["and", "or", "xor"], 2)}
        changes = [
            ("$set", OTHERS, item),
            ("$setOnInsert", OTHERS, item),
            ("$unset", COUNTERS + LISTS + OTHERS, ""),
            ("$rename", ["s", "o.s", "f"], self.pick(["0", "s", "o.z", "tags"], PATHS)),
            (self.choice(["$inc", "$mul"]), COUNTERS, self.number()),
            ("$inc", ["d"], self.pick([3, Decimal("0.015")], RARE_NUMBERS)),
            (self.choice(["$min", "$max"]), [*COUNTERS, "s", "t"], self.pick(SCALARS)),
            ("$bit", COUNTERS, bits),
            ("$push", LISTS, self.choice([item, each | modifiers])),
            ("$addToSet", [*LISTS, "rows"], self.choice([item, each])),
            ("$pop", LISTS, self.choice([1, -1])),
            ("$pull", LISTS, self.choice([self.pick(SCALARS), condition])),
            ("$pull", ["rows"], self.choice([self.pick(OBJECTS), {"k": condition}])),
            ("$pullAll", [*LISTS, "rows"], each["$each"]),
        ]
        operator, paths, argument = self.choice(changes)
        return operator, self.pick(paths, PATHS), argument

    def update(self):
        update = {}
        for operator, path, argument in (self.change() for _ in range(self.randint(1, 3))):
            update.setdefault(operator, {})[path] = argument
        return update


CALLS = [
    lambda c, update: c.update("a", update),
    lambda c, update: c.find_one_and_update({"_id": "a"}, update),
    lambda c, update: c.find_one_and_update({"_id": "a"}, update, return_new=False),
]


@pytest.fixture(scope="module")
def db():
    with new_database() as url, velocity.connect(url, timeout=TIMEOUT) as db:
        yield db


def outcome(call, *arguments):
    """The text shows types, the order of fields, offsets and the scale of decimals."""
    try:
        result = call(*arguments)
    except velocity.VelocityError as error:
        return f"failed: {error!r}"
    is_document = isinstance(result, velocity.Document)
    return repr((result.version, result.to_dict()) if is_document else result)


def create(db, name, kind):
    schema = {"fields": FIELDS} if kind == "schema" else None
    collection = db.create_collection(name, schema)
    if kind == "indexes":
        collection.create_index(["tags", "o.s"])
        collection.create_index(["s", "rows.k"], where={"n": 5})
    collection.put("a", {"n": 0})
    return collection


@pytest.mark.slow
@pytest.mark.parametrize(("rare", "share"), [(0, 0.95), (0.25, 0.7)])
@pytest.mark.parametrize("kind", ["plain", "schema", "indexes"])
def test_random_updates_agree_with_the_embedded_engine_and_read_nothing(db, kind, rare, share):
    name = f"{kind}{int(100 * rare)}"
    draw, valid, pushed = Draw(name), Counter(), Counter()
    draw.rare = rare
    with velocity.open() as reference:
        ours, theirs = create(db, name, kind), create(reference, name, kind)
        for number in range(600):
            if number % 3 == 0:
                fields = draw.document()
                assert outcome(ours.put, "a", fields) == outcome(theirs.put, "a", fields)
            call, update = draw.choice(CALLS), draw.update()
            case = f"{update} on {theirs['a'].to_dict()}"
            with received() as read:
                result = outcome(call, ours, update)
            assert result == outcome(call, theirs, update), case
            assert outcome(ours.get, "a") == outcome(theirs.get, "a"), case
            if not result.startswith("failed"):
                valid.update(list(update))
                pushed.update([] if read else list(update))
    if kind == "schema":  # the client converts the operands that have another type than their field
        share -= 0.03
    assert pushed.total() >= share * valid.total(), valid - pushed
    assert len(pushed) == 14


def positional_call(draw):
    """Return the filter, the update and the array filters of a call."""
    name, field = draw.pick(
        [("rows", ".k"), ("tags", ""), ("o.tags", "")], [("s", ""), ("tags", ".k")]
    )
    value = draw.pick([1, 2], [*SCALARS, *OBJECTS, re.compile("a"), [1]])
    condition = {draw.pick(["$eq", "$gte", "$lte"], ["$ne"]): value}
    condition = draw.choice([value, condition, {"$in": [value, "a"]}])
    operator, filter, array_filters = draw.choice(["$", "$[]", "$[x]"]), {"_id": "a"}, None
    if operator == "$":
        element = {"$elemMatch": {"k": condition} if field else condition}
        filter |= draw.choice([{name + field: condition}, {name: element}])
    elif operator == "$[x]":
        array_filters = [{f"x{field}": condition}]
    update = draw.pick([{}], [draw.update()])
    for member in draw.sample([".k", ".new", ".in.new"], draw.randint(1, 2)) if field else [""]:
        change, _, argument = draw.choice([("$set", "", draw.pick(SCALARS)), draw.change()])
        path = f"{name}.{draw.pick([operator], [operator, '$[]', '0'])}{member}"
        update.setdefault(change, {})[path] = argument
    return filter, update, array_filters


def push_of_times(draw):
    times = [ZONED, AT, AT.astimezone(timezone(timedelta(hours=-3))), date(2024, 2, 29)]
    items = [{"at": draw.choice(times), "more": draw.some(times)}, ZONED, *draw.some(times)]
    items.append(draw.pick([1], [[[[[[ZONED]]]]], *RARE]))
    names = draw.sample(["$slice", "$position"], draw.randint(0, 2))
    modifiers = {name: draw.randint(-6, 6) for name in names}
    push = {"$push": {draw.pick(["tags"], PATHS): {"$each": items, **modifiers}}}
    return {"_id": "a"}, draw.choice([push] * 4 + [{"tags": draw.some([1, AT])}]), None


@pytest.mark.slow
@pytest.mark.parametrize("arguments", [positional_call, push_of_times])
@pytest.mark.parametrize(("kind", "rare", "share"), [("plain", 0, 0.85), ("indexes", 0.2, 0.4)])
def test_changes_inside_lists_agree_and_read_nothing(db, arguments, kind, rare, share):
    name = f"{arguments.__name__}_{kind}"
    draw, pushed = Draw(name), []
    draw.rare = rare

    def call(collection, filter, update, array_filters):
        return collection.find_one_and_update(filter, update, array_filters=array_filters)

    with velocity.open() as reference:
        ours, theirs = create(db, name, kind), create(reference, name, kind)
        for number in range(300):
            if number % 4 == 0:
                fields = draw.document()
                assert outcome(ours.put, "a", fields) == outcome(theirs.put, "a", fields)
            given = arguments(draw)
            case = f"{given} on {theirs['a'].to_dict()}"
            with received() as read:
                result = outcome(call, ours, *given)
            assert result == outcome(call, theirs, *given), case
            if result.startswith("("):
                pushed.append(not read)
    assert sum(pushed) >= share * len(pushed) > 20


def test_each_update_of_a_large_hot_document_is_one_small_command(db):
    hot = db.create_collection("hot")
    hot.create_index("profile.mail", unique=True)
    hot.create_index("tags")
    hot.put("a", {"text": "x" * 100_000, "tags": list(range(500)), "profile": {"mail": "m"}})
    began = datetime.now(UTC)

    def work(me):
        update = {"$inc": {"profile.visits": 1}, "$currentDate": {"profile.seen": True}}
        for n in range(4):
            hot.update("a", {**update, "$addToSet": {"tags": f"{me}-{n}"}})

    with exchanged() as seen:
        run_threads(work, 12)
    assert seen.names == ["findAndModify"] * 48 and max(seen.sizes) < 5000
    assert (hot["a"]["profile"]["visits"], len(hot["a"]["tags"])) == (48, 548)
    assert began <= hot["a"]["profile"]["seen"] <= datetime.now(UTC)


@pytest.mark.parametrize(
    "fields", [["n"], [], ["-text", "-o.z"], ["o.s", "_v"], {"tags": {"$slice": [1, 1]}, "n": 1}]
)
def test_claims_transfer_only_the_selected_fields(db, fields):
    stored = {
        "text": "x" * 50_000,
        "o": {"z": AT, "s": ZONED},
        "tags": [AT, ZONED],
        "n": 1,
        "_v": 2,
    }
    filter, update = {"n": {"$gt": 0}}, {"$inc": {"n": 1}}
    calls = [
        lambda c: c.find_one_and_update({"_id": "a"}, update, fields=fields),
        lambda c: c.find_one_and_update(filter, update, sort="n", return_new=False, fields=fields),
        lambda c: c.find_one_and_delete(filter, fields=fields),
    ]
    with velocity.open() as reference:
        ours, theirs = (
            each.create_collection("parts", if_not_exists=True) for each in (db, reference)
        )
        ours["a"] = theirs["a"] = stored
        with exchanged() as seen:
            for call in calls:
                assert outcome(call, ours) == outcome(call, theirs)
    assert max(seen.sizes) < 5000
