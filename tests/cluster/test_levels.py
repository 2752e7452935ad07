"""A sample of the conformance suite on clusters of three; `make conformance` runs all of it."""

from __future__ import annotations

import pytest

pytest.importorskip("pysyncobj")

from conformance.documents.test_documents_verbs import (  # noqa: E402, F401
    test_count_with_a_filter,
    test_database_has_the_document_methods,
    test_delete,
    test_insert,
    test_put,
    test_update_merges,
)
from conformance.writes.test_batches import filled, test_batch_with_every_operation_kind  # noqa: E402, F401

from support.backends import BACKENDS  # noqa: E402


@pytest.fixture(params=["strong", "quorum", "eventual", "strong-client"])
def backend(request):
    return BACKENDS[request.param]


@pytest.fixture
def mode():
    return "persistent"
