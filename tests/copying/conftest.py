"""The two ends of a copy."""

from __future__ import annotations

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
