"""Fixtures for the adapter tests."""

from __future__ import annotations

import pytest

from velocity import Config
from velocity.py.colonyos.adapter import ColonyOSAdapter


@pytest.fixture
def adapter():
    """An adapter on an empty in-memory database."""
    with ColonyOSAdapter(Config(storage_mode="memory-only")) as adapter:
        yield adapter
