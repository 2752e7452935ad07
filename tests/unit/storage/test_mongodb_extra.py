"""The MongoDB backend without its driver."""

import sys

import pytest

import velocity


def test_connect_names_the_extra(monkeypatch):
    monkeypatch.setitem(sys.modules, "pymongo", None)
    with pytest.raises(velocity.ConfigError, match=r"requires pymongo.*velocitydb\[mongodb\]"):
        velocity.connect("mongodb://")
