"""A sample of tests/api on clusters of three, on each level and through a client; `make handles` runs all of it."""

from __future__ import annotations

import pytest

pytest.importorskip("pysyncobj")

from conformance.documents.test_documents_verbs import (  # noqa: E402, F401
    test_count_with_a_filter,
    test_delete,
    test_insert,
    test_put,
    test_the_same_verbs_on_the_database,
    test_update_merges,
)
from conformance.writes.test_batches import filled, test_every_kind_at_once  # noqa: E402, F401

from support.levels import CLIENT, LEVELS  # noqa: E402
from support.store import Store  # noqa: E402


@pytest.fixture(autouse=True, params=[*LEVELS, "strong" + CLIENT])
def handles(request, monkeypatch):
    monkeypatch.setattr(Store, "handles", request.param)


@pytest.fixture
def mode():
    return "persistent"
