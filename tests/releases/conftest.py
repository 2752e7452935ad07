"""Unpacks the stores of earlier releases."""

import sys
from pathlib import Path

import pytest

from support.releases.archives import Archive, unpack

# Helpers import `bench` and `examples`. The root comes last, so an installed wheel has precedence.
sys.path.append(str(Path(__file__).parents[2]))


@pytest.fixture
def archive(request: pytest.FixtureRequest, tmp_path: Path) -> Archive:
    """A private copy of the store that `each_store` selects."""
    return unpack(request.param, tmp_path)
