"""Suggestions for misspelt names."""

from __future__ import annotations

import itertools

import pytest

from velocity._core.suggestions import NAME_LENGTH_MAX, did_you_mean


@pytest.mark.parametrize("name", ["usres", "user", "USERS"])
def test_the_nearest_name_is_suggested(name):
    assert did_you_mean(name, ["jobs", "users"]) == ". Did you mean 'users'?"


@pytest.mark.parametrize("name", ["orders", "users", "", 5, None])
def test_nothing_is_suggested_without_another_near_name(name):
    assert did_you_mean(name, ["jobs", "users"]) == ""


def test_the_work_is_bounded():
    assert did_you_mean("usres", itertools.repeat("jobs")) == ""
    long = "x" * NAME_LENGTH_MAX
    assert did_you_mean(long + "x", [long]) == ""
