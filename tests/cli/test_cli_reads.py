"""Read commands write no file, so root can run them without changing another user's database."""

import os

import pytest

import velocity
from support.crash.files import image, state
from support.processes.children import run_in_fork
from velocity.py.tools.cli import main

COMMANDS = {
    "verify": ["verify"],
    "status": ["status"],
    "stats": ["stats"],
    "get": ["get", "users", "a"],
    "scan": ["scan", "users"],
    "export": ["export", "-o", "exported.jsonl"],
}


@pytest.fixture(params=["closed", "killed"])
def directory(request, tmp_path):
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        db.create_collection("users").put("a", {"text": "x" * 100})
        if request.param == "killed":
            return image(tmp_path / "data", tmp_path / "killed")
    return tmp_path / "data"


@pytest.mark.parametrize("name", COMMANDS)
def test_no_file_is_written(name, directory, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    before = state(directory)
    assert main([*COMMANDS[name], "-d", str(directory)]) == 0
    assert capsys.readouterr().out or (tmp_path / "exported.jsonl").stat().st_size
    assert state(directory) == before


@pytest.mark.other_user
@pytest.mark.slow
def test_unreadable_directory_reports_permission_denied(directory, capsys):
    directory.chmod(0)

    def attempt():
        if os.getuid() == 0:
            os.setgid(65534)
            os.setuid(65534)
        for command in COMMANDS.values():
            assert main([*command, "-d", str(directory)]) != 0
            error = capsys.readouterr().err
            assert "Permission denied" in error and "database not found" not in error, error

    assert run_in_fork(attempt) == ""
    directory.chmod(0o755)
