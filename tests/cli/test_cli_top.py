"""top: rates between two refreshes, as JSON lines and on a terminal."""

import json

import velocity
from examples.sqlite_backend.velocity_sqlite import SQLiteBackend
from velocity.py.tools.cli import main
from velocity.py.tools.cli.admin import top


def test_json_lines_in_a_pipe(tmp_path, capsys, monkeypatch):
    with velocity.open(tmp_path / "data", storage_mode="persistent", share=True) as db:
        jobs = db.create_collection("jobs")
        db.create_collection("quiet")
        monkeypatch.setattr(
            top.time, "sleep", lambda seconds: jobs.put_many((str(n), {}) for n in range(100))
        )
        assert main(["top", "-d", str(tmp_path / "data"), "--count", "2"]) == 0
    first, second = map(json.loads, capsys.readouterr().out.splitlines())
    assert first["rates"]["changes"]["jobs"] > 0 == first["rates"]["changes"]["quiet"]
    assert second["collections"]["jobs"]["documents"] == 100 and second["ok"]


def test_a_storage_backend_has_no_rates(tmp_path, capsys):
    velocity.backend.register_backend("sqlite", SQLiteBackend)
    assert main(["top", "--connect", f"sqlite://{tmp_path}/db", "--count", "1"]) == 2
    assert "does not support top" in capsys.readouterr().err


def test_screen_on_a_terminal(tmp_path, capsys, monkeypatch):
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        db.create_collection("jobs").put("a", {})
    monkeypatch.setattr(top, "on_terminal", lambda: True)
    assert main(["top", "-d", str(tmp_path / "data"), "--count", "1", "--interval", "0"]) == 0
    out = capsys.readouterr().out
    assert out.startswith("\x1b[H\x1b[J") and "  healthy" in out and "jobs" in out


def test_ctrl_c_exits_with_0(tmp_path, monkeypatch):
    velocity.open(tmp_path / "data", storage_mode="persistent").close()

    def interrupted(seconds):
        raise KeyboardInterrupt

    monkeypatch.setattr(top.time, "sleep", interrupted)
    assert main(["top", "-d", str(tmp_path / "data")]) == 0
