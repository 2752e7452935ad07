"""Suggestions for misspelt names."""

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


def test_transposed_letters_are_recognized_in_short_names():
    assert did_you_mean("cvs", ["tsv", "csv"]) == ". Did you mean 'csv'?"


def test_a_synonym_takes_precedence_over_a_similar_spelling():
    assert did_you_mean("$mean", ["$median", "$avg"]) == ". Did you mean '$avg'?"
    assert did_you_mean("$average", ["$sum"]) == ""
