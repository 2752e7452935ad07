"""The core's public objects have the same docstrings at run time and in the .pyi stubs.

`help` shows the first copy; editors and the API reference show the second.
"""

import ast
import inspect
import sys
from pathlib import Path

import pytest

import velocity
import velocity.backend
from velocity._core.usage import Absent

COMPILED = ("velocity._core.document", "velocity._core.engine")
PUBLIC = {
    name: getattr(module, name)
    for module in (velocity, velocity.backend)
    for name in module.__all__
    if getattr(getattr(module, name), "__module__", None) in COMPILED
}


def stub_definition(public):
    extension = Path(sys.modules[public.__module__].__file__)
    stub = extension.with_name(f"{public.__module__.rpartition('.')[2]}.pyi")
    definitions = ast.parse(stub.read_text(encoding="utf-8")).body
    return next(node for node in definitions if getattr(node, "name", None) == public.__name__)


def test_the_compiled_public_objects_are_found():
    assert set(PUBLIC) >= {"Document", "CASResult", "QueryResult", "make_documents"}


@pytest.mark.parametrize("name", PUBLIC)
def test_the_stub_has_the_runtime_docstrings(name):
    public = PUBLIC[name]
    definition = stub_definition(public)
    in_stub = {name: ast.get_docstring(definition)} | {
        node.name: ast.get_docstring(node)
        for node in definition.body
        if isinstance(node, ast.FunctionDef) and not node.name.startswith("_")
    }
    members = vars(public) if inspect.isclass(public) else {}
    members = {key: each for key, each in members.items() if type(each) is not Absent}
    if public is velocity.QueryResult:
        raising = {*dir(list), "limit", "skip"} - {"copy"}
        members = {key: members[key] for key in members.keys() - raising}
    at_runtime = {name: inspect.getdoc(public)} | {
        key: inspect.getdoc(member) for key, member in members.items() if not key.startswith("_")
    }
    assert [key for key, text in in_stub.items() if not text] == []
    assert at_runtime == in_stub
