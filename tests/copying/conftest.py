"""The two ends of a copy."""

import pytest

import velocity
from support.copying import fill


@pytest.fixture
def source():
    with velocity.open() as db:
        fill(db)
        yield db


@pytest.fixture
def target():
    with velocity.open() as db:
        yield db
