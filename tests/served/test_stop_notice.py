"""Clients compare the stop notice with their own copy, so its text must never change."""

from velocity.py.wire.handshake import STOP_NOTICE
from velocity.py.wire.values import decoded


def test_the_stop_notice_has_its_released_bytes():
    assert decoded(STOP_NOTICE) == {
        "type": "UnavailableError",
        "args": ["the server stops: connect again, or to another"],
        "attributes": {"outcome": "not-applied"},
    }
