"""velocity colonyos import without psycopg."""

import sys

from velocity.py.tools.cli import main


def test_the_message_names_the_extra(tmp_path, monkeypatch, capsys):
    monkeypatch.setitem(sys.modules, "psycopg", None)
    url = f"postgresql:///postgres?host={tmp_path}"
    assert main(["colonyos", "import", url, "-d", str(tmp_path / "site")]) == 2
    assert "requires psycopg, which is part of the extra velocitydb[postgres]" in (
        capsys.readouterr().err
    )
    assert not (tmp_path / "site").exists()
