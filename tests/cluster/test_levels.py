"""A sample of the conformance suite on clusters of three; `make conformance` runs all of it."""

import pytest
from conformance.documents.test_documents_verbs import (  # noqa: F401
    test_count_with_a_filter,
    test_database_has_the_document_methods,
    test_delete,
    test_insert,
    test_put,
    test_update_merges,
)
from conformance.writes.test_batches import filled, test_batch_with_every_operation_kind  # noqa: F401

from support.backends import BACKENDS


@pytest.fixture(params=["strong", "quorum", "eventual", "strong-client"])
def backend(request):
    return BACKENDS[request.param]


@pytest.fixture
def mode():
    return "persistent"
