"""The registry lists every reference from `api` to a higher layer."""

import ast
import pickle
import re
from pathlib import Path

import pytest

from support.manual import ROOT
from velocity.backend import ConnectOptions
from velocity.py.api import registry

API = Path(registry.__file__).parent
NAMES = [name for name in vars(registry) if name.isupper()]


def higher_layers():
    """Return the packages above `api` in the first contract of import-linter."""
    text = (ROOT / "pyproject.toml").read_text(encoding="utf-8")
    return set(re.findall(r"\w+", re.search(r'layers = \[(.*?)"api"', text, re.DOTALL)[1]))


def references(path):
    """Return the strings in a file that begin with the name of a module of a higher layer."""
    pattern = re.compile(rf"velocity\.(py\.)?({'|'.join(higher_layers())})[\w.:]*")
    nodes = ast.walk(ast.parse(path.read_text(encoding="utf-8")))
    strings = (node.value for node in nodes if isinstance(node, ast.Constant))
    return {each for each in strings if isinstance(each, str) and pattern.fullmatch(each)}


def test_only_the_registry_names_higher_layers():
    found = {path.name: names for path in API.rglob("*.py") if (names := references(path))}
    assert found == {"registry.py": {getattr(registry, name) for name in NAMES}}


@pytest.mark.parametrize("name", NAMES)
def test_name_resolves(name):
    if name == "MONGODB_BACKEND":
        pytest.importorskip("pymongo")
    if name == "CONVERTED_STREAM":
        pytest.importorskip("pyarrow")
    assert callable(registry.load(getattr(registry, name)))


def test_options_that_an_earlier_release_has_pickled_can_be_loaded():
    current = pickle.dumps(ConnectOptions(timeout=7), protocol=0)
    earlier = current.replace(ConnectOptions.__module__.encode(), b"velocity.py.api.registry")
    assert pickle.loads(earlier) == ConnectOptions(timeout=7)
