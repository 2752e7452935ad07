"""Paths as arguments of open, verify and Config.from_file."""

import os

import pytest

import velocity
from velocity import ConfigError


@pytest.mark.parametrize("path", [None, 5, "", "a\0b", []], ids=repr)
def test_invalid_path_is_rejected(path):
    for call in (velocity.verify, velocity.Config.from_file):
        with pytest.raises(ConfigError, match="^path must be .*, got "):
            call(path)


def test_verify_of_a_missing_directory_raises(tmp_path):
    with pytest.raises(velocity.StorageError, match="cannot open the directory: No such file"):
        velocity.verify(tmp_path / "absent")


def test_bytes_and_path_objects(tmp_path):
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("users").put("a", {})
    for path in (tmp_path / "data", os.fsencode(tmp_path / "data"), str(tmp_path / "data")):
        assert velocity.verify(path).records == 1
