"""Random pipelines and $expr filters, with the embedded engine as the oracle."""

import os

import pytest

import velocity
from support.mongodb import TIMEOUT, new_database
from support.random_reports import RandomReports
from support.seeds import SEED
from velocity import QueryError
from velocity._core.usage import unchecked
from velocity.py.mongodb.client.transfer import Transfer
from velocity.py.mongodb.expressions.conditions import translate_condition

CASES = int(os.environ.get("VELOCITY_TEST_CASES", "200"))

pytestmark = pytest.mark.filterwarnings("ignore::velocity.UsageWarning")


@pytest.fixture(
    scope="module",
    params=[(False, True), (True, True), (False, False)],
    ids=["legacy", "native", "unsharded"],
)
def orders(request):
    """The same orders in the embedded engine and in MongoDB, which also has expired documents."""
    native_types, shard = request.param
    make = RandomReports(SEED, native_types)
    with (
        new_database() as url,
        velocity.connect(url, timeout=TIMEOUT) as db,
        velocity.open() as own,
    ):
        for name, new, count in (("customers", make.customer, 6), ("orders", make.order, 30)):
            documents = [(f"{name[0]}{n}", new()) for n in range(count)]
            for each in (own, db):
                (each.create_collection if native_types else each._create_legacy)(name, shard=shard)
                unchecked(each[name].put_many, documents)
            db[name].put(f"{name[0]}{count}", new(), ttl=1e-6)
        yield own["orders"], db["orders"], RandomReports(SEED + shard, native_types)


def described(value):
    """Keep types, scales and offsets, which equality ignores."""
    if isinstance(value, dict):
        return {name: described(each) for name, each in value.items()}
    return list(map(described, value)) if isinstance(value, list) else repr(value)


def outcome(call, argument):
    try:
        return call(argument)
    except QueryError as error:
        return str(error)


def test_pipelines_have_the_results_of_the_embedded_engine(orders):
    ours, theirs, make = orders
    differences, valid, pushed_down = [], 0, 0
    for _ in range(CASES):
        pipeline, transfer = make.pipeline(), Transfer()
        wanted = outcome(ours.aggregate, pipeline)
        found = transfer.measure(lambda: outcome(theirs.aggregate, pipeline))  # noqa: B023
        if isinstance(wanted, str) and "$match" in pipeline[0]:
            # An error of the query depends on the documents that its plan reads, and their order.
            if isinstance(outcome(ours.count, pipeline[0]["$match"]), str):
                continue
        if described(found) != described(wanted):
            pairs = zip(found, wanted) if type(found) is type(wanted) is list else ()
            rows = next((p for p in pairs if described(p[0]) != described(p[1])), (found, wanted))
            differences.append(f"{pipeline}\n  found  {rows[0]!r:.400}\n  wanted {rows[1]!r:.400}")
        if not isinstance(wanted, str):
            valid += 1
            pushed_down += not transfer.remedies
    if differences:
        pytest.fail("\n".join(sorted(differences, key=len)[:7]), pytrace=False)
    assert valid > 0.6 * CASES
    assert pushed_down > 0.6 * valid


def test_conditions_have_the_matches_of_the_embedded_engine(orders):
    ours, theirs, make = orders
    make.restart()
    translated = 0
    for _ in range(CASES):
        filter = {"$expr": make.value("flag", 3)}
        wanted = outcome(ours.find, filter)
        if isinstance(wanted, str):  # the message depends on the document that is read first
            assert isinstance(outcome(theirs.find, filter), str), filter
            continue
        assert {each.id for each in theirs.find(filter)} == {each.id for each in wanted}, filter
        assert theirs.count(filter) == len(wanted), filter
        translated += bool(translate_condition(filter["$expr"])[0])
    assert translated > 0.4 * CASES
