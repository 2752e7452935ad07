"""The optional features that a server lists in its WELCOME."""

from __future__ import annotations

import pytest

import velocity
from velocity.py.client.fast_path import result_of
from velocity.py.server import welcome
from velocity.py.wire.features import features_of
from velocity.py.wire.frames import CALL
from velocity.py.wire.values import encoded

pytestmark = pytest.mark.unsampled


@pytest.mark.parametrize("about", [{}, {"features": "a"}, {"features": [1, ["a"]]}], ids=str)
def test_a_welcome_without_a_valid_list_has_no_features(about):
    assert features_of(about) == frozenset()


def test_a_request_is_built_for_the_features_of_its_connection(monkeypatch):
    def request(features):
        assert "of_a_later_release" in features
        return encoded({"method": "list_collections"})

    def unsupported(features):
        raise LookupError

    monkeypatch.setattr(welcome, "OFFERED", ("of_a_later_release",))
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        with velocity.connect(*server.addresses) as remote:
            pool = remote._backend.pool
            with pytest.raises(LookupError):
                pool.exchange(CALL, unsupported, True)
            assert len(pool._idle) == 1
            assert result_of(pool.exchange(CALL, request, True)) == []
