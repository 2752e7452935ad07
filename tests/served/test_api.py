"""A sample of the conformance suite on served and shared databases; `make conformance` runs all."""

import pytest
from conformance.documents.test_documents_verbs import *  # noqa: F403

from support.backends import BACKENDS


@pytest.fixture(params=["served", "shared"])
def backend(request):
    return BACKENDS[request.param]


@pytest.fixture
def mode():
    return "memory-first"
