"""Helpers for the tests of compatibility with earlier releases."""

import pytest

pytest.register_assert_rewrite(
    *(f"{__name__}.{name}" for name in ("databases", "memoized", "queue_rules", "queues", "replay"))
)
