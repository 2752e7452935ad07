"""The package: exported errors, an unbuilt source tree, closing at exit, the GIL and typing."""

import os
import pickle
import subprocess
import sys
from pathlib import Path

import pytest

import velocity
from support.type_checkers import type_check
from support.waiting import DEADLINE
from velocity._core import errors
from velocity._core.testing import storage

ROOT = Path(velocity.__file__).parent


def test_every_error_is_exported_and_in_the_docs():
    classes = [kind for kind in vars(errors).values() if isinstance(kind, type)]
    text = (Path(__file__).parents[2] / "docs/reference/errors.md").read_text(encoding="utf-8")
    for kind in (each for each in classes if issubclass(each, Exception)):
        assert getattr(velocity, kind.__name__) is kind
        assert f"`{kind.__name__}`" in text


@pytest.mark.parametrize(
    "module, name",
    [
        ("backends.storage.primitives", "CatalogEntry"),
        ("backends.storage.primitives", "Change"),
        ("backends.storage.primitives", "Record"),
        ("storage.primitives", "CatalogEntry"),
        ("storage.primitives", "Change"),
        ("storage.primitives", "Record"),
        ("api.memoized", "CacheInfo"),
        ("copying.copy", "copy"),
        ("cluster.node.node", "NodeFailedError"),
    ],
)
def test_a_new_process_loads_the_pickles_of_a_class_that_has_moved(module, name):
    pickled = f"cvelocity.py.{module}\n{name}\n.".encode()
    program = f"import pickle; assert pickle.loads({pickled!r}).__name__ == {name!r}"
    subprocess.run([sys.executable, "-c", program], check=True, timeout=60)


def test_a_scheduler_finds_a_function_by_its_former_path():
    util = pytest.importorskip("apscheduler.util")
    assert util.ref_to_obj("velocity.py.copying.copy:copy") is velocity.copy
    with pytest.raises(LookupError):
        util.ref_to_obj("velocity.py.copying.copy:move")


def test_a_field_type_has_the_same_pickled_name_in_every_release():
    assert b"cvelocity.py.schema.definition\nFieldType\n" in pickle.dumps(velocity.FieldType.INT, 0)


def test_unknown_attribute_raises():
    with pytest.raises(AttributeError, match="nonsense"):
        velocity.nonsense  # noqa: B018


def test_unbuilt_source_tree_reports_the_build_command(tmp_path):
    package = tmp_path / "velocity"
    (package / "_core").mkdir(parents=True)
    for name in ("__init__.py", "_core/__init__.py"):
        (package / name).write_text((ROOT / name).read_text(encoding="utf-8"), encoding="utf-8")
    done = subprocess.run(
        [sys.executable, "-c", "import velocity"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=DEADLINE,
    )
    assert done.returncode == 1
    assert "make build" in done.stderr


def test_open_databases_are_closed_at_exit(tmp_path):
    """This holds even if a leaked reference keeps the database alive."""
    code = (
        "import ctypes, sys, velocity\n"
        "db = velocity.open(sys.argv[1], flush_interval=3600)\n"
        "db.create_collection('users').put('a', {'n': 1})\n"
        "ctypes.pythonapi.Py_IncRef(ctypes.py_object(db))\n"
    )
    path = str(tmp_path / "data")
    subprocess.run(
        [sys.executable, "-c", code, path], check=True, cwd=ROOT.parent, timeout=DEADLINE
    )
    assert storage.manifest_load(path)["clean"]
    with velocity.open(path) as db:
        assert db["users"]["a"]["n"] == 1


def test_extensions_do_not_enable_the_gil():
    """An extension that did not declare itself free-threaded would switch the GIL back on."""
    code = (
        "import importlib, pkgutil, sys\n"
        "enabled = sys._is_gil_enabled\n"
        "before = enabled()\n"
        "import velocity._core\n"
        "for module in pkgutil.iter_modules(velocity._core.__path__, 'velocity._core.'):\n"
        "    importlib.import_module(module.name)\n"
        "assert 'velocity._core.engine' in sys.modules\n"
        "assert enabled() == before\n"
    )
    environment = {name: value for name, value in os.environ.items() if name != "PYTHON_GIL"}
    command = [sys.executable, "-W", "error", "-c", code]
    subprocess.run(command, check=True, cwd=ROOT.parent, env=environment, timeout=DEADLINE)


@pytest.mark.slow
def test_a_document_is_a_mapping_for_type_checkers_too(tmp_path):
    code = (
        "import velocity\n"
        "users = velocity.open().create_collection('users')\n"
        "users['b'] = users['a']\n"
    )
    done = type_check("mypy", code, tmp_path)
    assert done.returncode == 0, done.stdout
