"""One `put` or `update` per document, compared with a dict of msgpack bytes."""

import pytest

from bench.harness.data import Fresh, Uniform
from bench.workloads.documents.writes import our_put, our_update, packed_put, packed_update

ORDERS = pytest.mark.parametrize(
    "order",
    [
        pytest.param(Uniform, marks=pytest.mark.benchmark(group="put, existing ids")),
        pytest.param(Fresh, marks=pytest.mark.benchmark(group="put, new ids")),
    ],
)


@ORDERS
def test_put(loop, users, order):
    loop(our_put(users, order(len(users))))


@ORDERS
def test_baseline_put(loop, packed, order):
    loop(packed_put(packed, order(len(packed))))


@pytest.mark.benchmark(group="update, one field")
def test_update(loop, users, document_count):
    loop(our_update(users, Uniform(document_count)))


@pytest.mark.benchmark(group="update, one field")
def test_baseline_update(loop, packed, document_count):
    loop(packed_update(packed, Uniform(document_count)))
