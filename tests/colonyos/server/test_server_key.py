"""The server id of a new site: a crash at any point leaves no stored id without its key."""

import os
import stat
import sys

import pytest

from bench.colonyos.client import Identity
from velocity import ConfigError, NotFoundError
from velocity.py.colonyos.server import server_key
from velocity.py.colonyos.server.server_key import CANDIDATE_FILE, KEY_FILE, establish_server_id


def id_in(path):
    return Identity(path.read_text().strip()).id


def test_the_first_start_creates_a_private_key(adapter, tmp_path):
    id, is_new = establish_server_id(adapter, tmp_path, None)
    assert is_new and id == adapter.get_server_id() == id_in(tmp_path / KEY_FILE)
    assert stat.S_IMODE((tmp_path / KEY_FILE).stat().st_mode) == 0o600
    assert establish_server_id(adapter, tmp_path, Identity().id) == (id, False)
    assert os.listdir(tmp_path) == [KEY_FILE] and id_in(tmp_path / KEY_FILE) == id


def test_a_given_id_needs_no_key(adapter, tmp_path):
    id = Identity().id
    assert establish_server_id(adapter, tmp_path, id) == (id, False)
    assert os.listdir(tmp_path) == []


def test_an_existing_key_is_used_and_never_replaced(adapter, tmp_path):
    (tmp_path / KEY_FILE).write_text("damaged")
    with pytest.raises(ConfigError, match=KEY_FILE):
        establish_server_id(adapter, tmp_path, None)
    assert (tmp_path / KEY_FILE).read_text() == "damaged"
    owner = Identity()
    (tmp_path / KEY_FILE).write_text(owner.key)
    assert establish_server_id(adapter, tmp_path, None) == (owner.id, False)


def test_a_key_may_have_a_byte_order_mark_and_crlf(adapter, tmp_path):
    owner = Identity()
    (tmp_path / KEY_FILE).write_bytes(f"{owner.key}\r\n".encode("utf-8-sig"))
    assert establish_server_id(adapter, tmp_path, None) == (owner.id, False)


def test_a_key_whose_id_has_lost_is_removed(adapter, tmp_path):
    (tmp_path / CANDIDATE_FILE).write_text(Identity().key)
    adapter.set_server_id("", winner := Identity().id)
    assert establish_server_id(adapter, tmp_path, None) == (winner, False)
    assert os.listdir(tmp_path) == []


@pytest.mark.parametrize("content", [b"", b"12ab", bytes(65), b"\xff", b"0" * 64], ids=len)
def test_a_torn_key_is_replaced(adapter, tmp_path, content):
    (tmp_path / CANDIDATE_FILE).write_bytes(content)
    assert establish_server_id(adapter, tmp_path, None) == (id_in(tmp_path / KEY_FILE), True)


def test_a_stored_id_has_its_key_on_disk_at_every_line(adapter, tmp_path):
    states = []

    def trace(frame, event, argument):
        if frame.f_code.co_filename != server_key.__file__:
            return None
        try:
            stored = adapter.get_server_id()
        except NotFoundError:
            stored = ""
        state = stored, {each.name: each.read_bytes() for each in tmp_path.iterdir()}
        states.extend([] if state in states else [state])
        return trace

    previous = sys.gettrace()
    sys.settrace(trace)
    try:
        establish_server_id(adapter, tmp_path, None)
    finally:
        sys.settrace(previous)
    assert len(states) == 5  # nothing, an empty file, a key, its id, the final name
    for number, (stored, files) in enumerate(states):
        (directory := tmp_path / str(number)).mkdir()
        for name, content in files.items():
            (directory / name).write_bytes(content)
        adapter.drop()
        if stored:
            adapter.set_server_id("", stored)
        id, _ = establish_server_id(adapter, directory, None)
        assert id == id_in(directory / KEY_FILE) and stored in ("", id)
        assert os.listdir(directory) == [KEY_FILE]
