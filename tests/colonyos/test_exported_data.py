"""The data of ColonyOS after an export and an import."""

import pytest

import velocity
from velocity.colonyos import Colony, ColonyOSAdapter
from velocity.py.tools.cli import main


def imported(tmp_path, *options):
    old, new, path = (str(tmp_path / name) for name in ("old", "new", "all.jsonl"))
    with velocity.open(old) as db:
        ColonyOSAdapter(db).add_colony(Colony("a" * 64, "dev"))
    assert main(["export", "-d", old, "-o", path, *options]) == 0
    assert main(["import", "-d", new, path]) == 0
    return velocity.open(new)


def test_with_schemas_the_data_is_usable(tmp_path, capsys):
    with imported(tmp_path, "--schemas") as db:
        assert [each.name for each in ColonyOSAdapter(db).get_colonies()] == ["dev"]
    assert "--schemas" not in capsys.readouterr().err


@pytest.mark.parametrize("levels", [None, {"colonies": "local"}], ids=["adapter", "server"])
def test_without_schemas_the_export_and_the_adapter_name_the_option(tmp_path, capsys, levels):
    with imported(tmp_path) as db, pytest.raises(velocity.VelocityError, match="--schemas"):
        ColonyOSAdapter(db, consistency=levels)
    assert "--schemas" in capsys.readouterr().err
