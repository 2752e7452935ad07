"""After root runs a command that writes, the user who owns the database can still use it."""

import os

import pytest

from support.processes.children import run_in_fork
from velocity.py.tools.cli import main

SERVICE = 65534
ROOT_COMMANDS = {
    "put": ["put", "users", "b", "{}"],
    "delete": ["delete", "users", "a"],
    "compact": ["compact"],
    "import": ["import", "lines", "-c", "logs", "--auto-id"],
}

pytestmark = [
    pytest.mark.other_user,
    pytest.mark.skipif(os.getuid() != 0, reason="needs root to switch users"),
]


@pytest.fixture
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "lines").write_text('{"n": 1}\n')
    (tmp_path / "data").mkdir()
    os.chown(tmp_path / "data", SERVICE, SERVICE)
    return tmp_path / "data"


def call(directory, user, *arguments):
    def work():
        os.umask(0o077 if user == 0 else 0o022)
        os.setgid(user)
        os.setuid(user)
        assert main([*arguments, "-d", str(directory)]) == 0

    assert run_in_fork(work) == ""


@pytest.mark.parametrize("name", ROOT_COMMANDS)
@pytest.mark.slow
def test_owning_user_can_write_after_root(name, directory):
    call(directory, SERVICE, "put", "users", "a", "{}")
    call(directory, 0, *ROOT_COMMANDS[name])
    call(directory, SERVICE, "put", "users", "c", "{}")
    call(directory, 0, "get", "users", "c")
    call(directory, SERVICE, "compact")
    found = {(path.stat().st_uid, path.stat().st_mode & 0o777) for path in directory.iterdir()}
    assert found == {(SERVICE, 0o644)}


def test_service_user_can_write_to_a_database_that_root_created(directory):
    call(directory, 0, "put", "users", "a", "{}")
    call(directory, SERVICE, "put", "users", "a", "{}")
