"""Every kind of plan returns the oracle's result, whether it is fresh or cached, hot or cold."""

import re
from functools import cmp_to_key
from random import Random

import pytest

import velocity
from support.models.filter_oracle import matches
from velocity._core.filter import value_order
from velocity._core.usage import unchecked

COUNT = 2400  # above the size up to which any scan is cached
INDEXES = [["n"], ["-few"], ["few", "-n"], ["text"], ["-text"], ["tags"], ["tags", "n"],
           ["items.k"], ["mixed", "few"]]  # fmt: skip
MIXED = [None, -1, 2.5, -2.5, 1e30, "", "a\0b", b"\1", True, {"a": [1, "x"]}]
SORTS = [None, "_id", "-_id", "n", ["n", "_id"], ["-n", "-_id"], ["n", "-_id"], ["few", "_id"],
         ["-few", "_id"], ["few", "-_id"], ["few", "-n", "_id"], ["few", "text", "_id"],
         ["mixed", "_id"], ["-mixed", "n", "_id"], [("text", -1), ("_id", 1)], {"n": 1, "_id": 1}]  # fmt: skip


def id_of(n):
    return f"{'abé'[n % 3]}{chr(n % 2)}{n}"


def document(chance):
    return {
        "n": chance.randrange(600),
        "few": chance.randrange(3),
        "text": "".join(chance.choices("ab.é", k=chance.randrange(5))),
        "tags": chance.sample(range(200), chance.randrange(3)),
        "items": [{"k": chance.randrange(300), "q": chance.randrange(2)} for _ in range(2)],
        "mixed": chance.choice(MIXED),
    } | ({"_id": "stored"} if chance.random() < 0.1 else {})


def filters(chance):
    """Return functions that each make filters of about one shape."""
    n, few = lambda: chance.randrange(600), lambda: chance.randrange(3)
    id, tag = lambda: id_of(chance.randrange(COUNT + 50)), lambda: chance.randrange(200)

    def some(value):
        return [value() for _ in range(chance.choice([0, 1, 2, 2, 3, 3, 4, 5, 66]))]

    def prefix():
        return "^" + "".join(chance.choices(["a", "b", r"\.", "é", ".", "b?"], k=3))

    def keyset(path, value, after="$gt"):
        return {"$or": [{path: {after: value}}, {path: value, "_id": {after: id()}}]}

    return [
        dict,
        lambda: {"_id": id(), "few": few()},
        lambda: {"_id": {"$in": [*some(id), "7", ""]}},
        lambda: {"_id": {"$in": some(id), "$ne": id()}, "few": {"$ne": few()}},
        lambda: {"_id": {"$gt": id()}},
        lambda: {
            "_id": {"$gte": id(), "$lte": chance.choice([id(), id(), "1"])},
            "n": {"$lt": n()},
        },
        lambda: {"_id": {"$regex": "^" + id()[:4]}},
        lambda: {"_id": {"$nin": some(id)}, "n": n()},
        lambda: {"$or": [{"_id": id()}, {"n": n()}, {"_id": {"$lt": "a\0" + str(few())}}]},
        lambda: {"$nor": [{"_id": {"$lt": id()}}, {"few": few()}]},
        lambda: {"few": few()},
        lambda: {"few": {"$ne": few()}, "n": {"$lt": n()}},
        lambda: {"n": {"$in": some(n)}},
        lambda: {"few": {"$in": [few(), few()]}, "n": {"$in": some(n)}},
        lambda: {"few": {"$in": [few(), few()]}, "n": {"$gt": n(), "$lt": n()}},
        lambda: {"$and": [{"n": {"$gte": n()}}, {"n": {"$lt": n(), "$ne": n()}}]},
        lambda: {"text": {"$regex": prefix()}},
        lambda: {"text": re.compile(prefix(), chance.choice([0, re.I])), "few": few()},
        lambda: {"tags": {"$in": some(tag)}},
        lambda: {"tags": {"$gt": tag(), "$lt": tag()}},
        lambda: {"tags": {"$all": [tag(), tag()][: 1 + few()]}},
        lambda: {"tags": {"$elemMatch": {"$gte": tag(), "$lt": tag()}}},
        lambda: {"items": {"$elemMatch": {"k": chance.randrange(300), "q": few()}}},
        lambda: {"mixed": {"$in": chance.sample(MIXED[:-1], 2)}},
        lambda: keyset("n", n()),
        lambda: keyset("n", n(), "$lt"),
        lambda: keyset("few", few()),
        lambda: keyset("few", few(), "$lt"),
        lambda: {"few": few(), **keyset("n", n())},
        lambda: {"$or": [{"n": {"$lt": n()}}, {"n": {"$in": some(n)}}, {"n": {"$gt": n()}}]},
    ]


def ordered(documents, sort):
    fields = [sort] if isinstance(sort, str) else sort.items() if type(sort) is dict else sort
    for field in reversed(list(fields)):
        path, sign = field if type(field) is tuple else (field.lstrip("-"), -(field[0] == "-"))
        values = sorted({repr(each[path]): each[path] for each in documents}.items(),
                        key=cmp_to_key(lambda a, b: value_order(a[1], b[1])))  # fmt: skip
        rank = {text: at for at, (text, _) in enumerate(values)}
        documents = sorted(documents, key=lambda each: rank[repr(each[path])], reverse=sign < 0)
    return documents


def check(c, stored, filter, sort, limit, offset):
    offset = offset if sort or not filter else 0
    case = filter, sort, limit, offset
    expected = [each for each in stored if matches(each, filter)]
    ids = {each["_id"] for each in expected}
    assert c.count(filter) == c.count(filter) == len(ids), case
    pages = [
        [each.id for each in read(filter, sort=sort, limit=limit, offset=offset)]
        for read in (c.find, c.find, c.cursor, c.cursor)
    ]
    if sort is not None:
        page = [each["_id"] for each in ordered(ordered(expected, "_id"), sort)][offset:][:limit]
        assert pages == [page] * 4, case
    for page in pages:
        assert len(page) == len(ids.intersection(page)) == len(expected[offset:][:limit]), case
    assert pages[0] == pages[1], case
    stepped = [one.id for step in c._match_steps(filter) for one in step]
    may_repeat = filter.keys() & {"tags", "items", "$or"}  # multikey and union plans
    assert sorted(set(stepped) if may_repeat else stepped) == sorted(ids), case


def compare(c, seed, shapes, between=lambda: None):
    chance = Random(seed)
    documents = {id_of(n): document(chance) for n in range(COUNT)}
    unchecked(c.put_many, documents.items())
    for fields in chance.sample(INDEXES, 6):
        c.create_index(fields)
    c.create_index("n", where={"few": {"$ne": 1}}, name="partial")
    stored = [fields | {"_id": id} for id, fields in documents.items()]
    for make in chance.sample(filters(chance), shapes):
        sort, limit = chance.choice(SORTS), chance.choice([None, 1, 10, 10, 300])
        for _ in range(3):
            between()
            check(c, stored, make(), sort, limit, chance.choice([0, 0, 7, 400]))


@pytest.mark.parametrize("seed", [1], indirect=True)
def test_a_sample_of_the_shapes(seed):
    with velocity.open() as db:
        compare(db.create_collection("c"), seed, 6)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2, 5), indirect=True)
def test_all_shapes(seed):
    with velocity.open() as db:
        compare(db.create_collection("c"), seed, len(filters(None)))


@pytest.mark.slow
@pytest.mark.parametrize("seed", [8, 9], indirect=True)
def test_cold(tmp_path, seed):
    with velocity.open(tmp_path, storage_mode="persistent") as db:
        c = db.create_collection("c")
        compare(c, seed, 15, c._engine.evict_all)
