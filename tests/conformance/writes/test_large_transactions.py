"""Queries among many buffered writes give the results of testing each, without that work."""

from itertools import islice

import pytest

from support.python_calls import python_calls
from support.random_queries import PATHS, RandomQueries
from velocity import ConflictError, QueryError
from velocity._core.filter import Filter
from velocity._core.usage import unchecked
from velocity.py.api.transactions import revalidation
from velocity.py.language.expressions.sort import sort_key

pytestmark = pytest.mark.needs("atomic", "queries_in_transactions")

IDS = [f"{start}{n}" for start in ("a", "a\0", "é", "😀") for n in range(20)]


@pytest.fixture
def db(scratch):
    return scratch.open()


class Model:
    """A transaction, and a dict of what it must see."""

    def __init__(self, db, seed, native_types):
        self.queries = RandomQueries(seed, native_types)
        self.rng, self.token, self.scans = self.queries.random, 0, []
        self.paths = ["number", "text", "time", "tags", *self.rng.sample(PATHS, 4)]
        self.state = {id: self.document() for id in IDS[::3]}
        unchecked(db.create_collection("c").put_many, self.state)
        self.tx = db.transaction()

    def document(self):
        self.token += 1
        fields = self.queries.document() | {"token": self.token}
        fields.pop("$x", None)
        return fields

    def write(self):
        id, chance = self.rng.choice(IDS), self.rng.random()
        if chance < 0.2:
            assert self.tx.delete("c", id) == (self.state.pop(id, None) is not None)
        elif chance < 0.4 and id in self.state:
            changes = {"number": self.rng.randrange(3), "token": self.document()["token"]}
            self.state[id] = self.state[id] | changes
            self.tx.update("c", id, changes)
        else:
            self.state[id] = self.document()
            unchecked(self.tx.put, "c", id, self.state[id])

    def operand(self, path):
        id = self.rng.choice(list(self.state))
        value = id if path == "_id" else self.state[id].get(path, [])
        if isinstance(value, (list, dict)) or self.rng.random() < 0.2:
            return self.rng.choice(self.rng.choice([self.queries.scalars, [1, 2.0, "a", None]]))
        return value

    def condition(self, path):
        one, other = self.operand(path), self.operand(path)
        low = {self.rng.choice(["$gt", "$gte"]): one}
        high = {self.rng.choice(["$lt", "$lte"]): other}
        return self.rng.choice([one, one, {"$in": [one, other]}, low, high, low | high])

    def filter(self):
        if (chance := self.rng.random()) < 0.25:
            return self.queries.filter()
        paths = self.rng.sample(self.paths, self.rng.choice([0, 1, 1, 1, 1, 2, 2]))
        branches = {"$or": [self.filter(), self.filter()]} if chance < 0.4 else {}
        return {path: self.condition(path) for path in paths} | branches

    def query(self):
        unchecked(self._query)  # many random operands cannot match

    def _query(self):
        rng, tx, filter = self.rng, self.tx, self.filter()
        try:
            compiled = Filter(filter)
        except QueryError:
            with pytest.raises(QueryError):
                tx.find_one("c", filter)
            return
        own = [(path, rng.choice([1, -1])) for path in filter if path in self.paths]
        sort = rng.choice([[], own, self.queries.sort()])
        documents = (fields | {"_id": id} for id, fields in self.state.items())
        keys = {each["token"]: sort_key(each, sort) for each in documents if compiled.matches(each)}
        limit, offset = rng.choice([None, 0, 1, 3]), rng.choice([0, 0, 2]) if sort else 0
        page = tx.find("c", filter, sort=sort or None, limit=limit, offset=offset)
        tokens, rest = [each["token"] for each in page], sorted(keys.values())[offset:]
        assert list(map(keys.get, tokens)) == rest[:limit], (filter, sort)
        assert len(set(tokens)) == len(tokens) and page.has_more == (len(tokens) < len(rest))
        assert tx.count("c", filter) == len(keys), filter
        first = tx.find_one("c", filter)
        assert first["token"] in keys if keys else first is None, filter
        self.write()
        assert page.total == len(keys), filter

    def scan(self):
        """Begin a scan, and advance some that began before other writes."""
        (start, end), reverse = sorted(self.rng.sample(IDS, 2)), self.rng.random() < 0.5
        ids = sorted((id for id in self.state if start <= id < end), reverse=reverse)
        scan = self.tx.scan("c", start=start, end=end, reverse=reverse)
        self.scans.append((scan, iter([self.state[id]["token"] for id in ids])))
        for scan, expected in self.scans[-6:]:
            assert [each["token"] for each in islice(scan, 4)] == list(islice(expected, 4))


@pytest.mark.filterwarnings("ignore::velocity.UsageWarning")
@pytest.mark.parametrize(
    "native_types", [False, pytest.param(True, marks=pytest.mark.needs("native_types"))]
)
@pytest.mark.parametrize("seed", [0, pytest.param(1, marks=pytest.mark.slow)], indirect=True)
def test_random_queries_agree_with_testing_every_document(db, seed, native_types):
    model = Model(db, seed, native_types)
    for _ in range(400):
        model.rng.choice([model.write, model.query] * 4 + [model.scan])()
    model.tx.commit()
    assert {id: each["token"] for id, each in db["c"].items()} == {
        id: each["token"] for id, each in model.state.items()
    }


@pytest.mark.needs("internals")
def test_ranges_among_thousands_of_writes_and_deletes(db):
    db.create_collection("c")
    with db.transaction() as tx:
        for step in range(2000):
            tx.put("c", f"{step * 7 % 2000:04}", {"n": step * 7 % 2000})
            if step == 50:
                assert tx.count("c", {"n": {"$gte": 0}}) == len(list(tx.scan("c"))) == 51
        for n in range(300, 1500):
            tx.delete("c", f"{n:04}")
        left = [*range(300), *range(1500, 2000)]
        assert [each["n"] for each in tx.scan("c", reverse=True)] == left[::-1]
        for low in range(0, 2000, 99):
            assert tx.count("c", {"n": {"$gte": low}}) == sum(n >= low for n in left)


def test_long_lists_in_several_fields(db):
    db.create_collection("c")
    many = tuple(range(200))
    with db.transaction() as tx:
        for n in range(20):
            assert tx.find_one("c", {"a": n, "b": n, "c": n}) is None
            tx.add("c", {"a": n, "b": n, "c": n})
        assert tx.count("c", {name: {"$in": many[5:]} for name in "abc"}) == 15
        tx.put("c", "lists", dict.fromkeys("abc", many))
        assert tx.find_one("c", {"a": 1, "b": 2, "c": 3}).id == "lists"
        assert tx.count("c", {"a": 1, "b": 2, "c": {"$gt": 0}}) == 1


def test_changing_a_result_or_a_filter_affects_nothing(db):
    collection, tx = db.create_collection("c"), db.transaction()
    tx.put("c", "a", {"n": 1, "list": []})
    for _ in range(3):
        found = tx.find_one("c", {"n": 1})
        assert found.fields["list"] == []
        found.fields["list"].append(1)
    assert tx.find_one("c", filter := {"n": 2}) is None
    filter["n"] = 3
    collection.put("b", {"n": 2})
    with pytest.raises(ConflictError):
        tx.commit()


def claim(tx, _=None):
    found = tx.find_one("c", {"state": "old"}, sort="n")
    tx.update("c", found.id, {"state": "claimed"})
    return found["n"]


@pytest.mark.parametrize("inserted", [50.5, 500])
def test_a_loop_of_claims_conflicts_only_with_an_earlier_match(db, inserted):
    collection, tx = db.create_collection("c"), db.transaction()
    collection.put_many((f"d{n}", {"state": "old", "n": n}) for n in range(120))
    assert [claim(tx) for _ in range(90)] == list(range(90))
    collection.add({"state": "old", "n": inserted})
    if inserted < 90:
        with pytest.raises(ConflictError):
            tx.commit()
    else:
        tx.commit()
    assert collection.count({"state": "claimed"}) == (0 if inserted < 90 else 90)


QUERIES = {
    "equality": lambda tx, n: tx.find_one("c", {"state": "new", "n": n // 2}),
    "nested list": lambda tx, n: tx.find("c", {"a.tags": n - 1}),
    "$in": lambda tx, n: tx.find("c", {"n": {"$in": [n - 1, n]}}),
    "$or": lambda tx, n: tx.find("c", {"state": "new", "$or": [{"n": n}, {"a.tags": n}]}),
    "range": lambda tx, n: tx.find_one("c", {"n": {"$gt": n // 2}}),
    "sorted range": lambda tx, n: tx.find_one("c", {"n": {"$gte": 0, "$lt": n // 2}}, sort="-n"),
    "page": lambda tx, n: tx.find("c", {"state": "new", "n": {"$ne": 1}}, sort="-n", limit=2),
    "count": lambda tx, n: tx.count("c", {"state": "new", "n": {"$lt": n}}),
    "scan": lambda tx, n: next(tx.scan("c", prefix="new", reverse=True), None),
    "claim": claim,
}


@pytest.mark.needs("internals")
@pytest.mark.parametrize("query", QUERIES)
def test_the_work_per_row_is_constant_with_a_concurrent_writer(db, query, monkeypatch):
    changed_since = revalidation.changed_since

    def calls_per_row(rows):
        collection, tx = db.create_collection("c"), db.transaction()
        collection.put_many((f"old{n}", {"state": "old", "n": -9 - n}) for n in range(rows))

        def interrupted(*args):
            collection.put_many({f"x{n}": {"state": "old", "n": -5} for n in range(rows)})
            return changed_since(*args)

        def fill():
            for n in range(rows):
                QUERIES[query](tx, n)
                tx.put("c", f"new{n}", {"state": "new", "n": n, "a": {"tags": [n, "x"]}})

        monkeypatch.setattr(revalidation, "changed_since", interrupted)
        monkeypatch.setattr(revalidation, "SHORT_COUNT", 0)
        filling = len(python_calls(fill))
        collection.put("x0", {})
        committing = len(python_calls(tx.commit))
        db.drop_collection("c")
        return filling / rows, committing / rows

    calls_per_row(2)  # imports modules
    for few, many in zip(calls_per_row(70), calls_per_row(280)):
        assert many < 1.4 * few
