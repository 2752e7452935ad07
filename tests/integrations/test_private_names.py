"""Only the module `framework` of each integration uses private names of its framework."""

import ast
import inspect
import re
from importlib import import_module
from pathlib import Path

import pytest

from support.manual import ROOT

PACKAGES = {
    "apscheduler": ["apscheduler"],
    "celery": ["celery", "kombu"],
    "django": ["django"],
    "huey": ["huey"],
}
DEFINITION = re.compile(r"(?:def |class |\.|^ *)(_[A-Za-z]\w*)", re.MULTILINE)


def defined_in(packages):
    roots = [Path(pytest.importorskip(package).__file__).parent for package in packages]
    files = [path for root in roots for path in root.rglob("*.py")]
    names = {name for path in files for name in DEFINITION.findall(path.read_text("utf-8"))}
    return names - {"_asdict", "_replace", "_id"}  # of named tuples, and of documents


def inherited_by(cls, packages):
    bases = [base for base in cls.__mro__ if base.__module__.partition(".")[0] in packages]
    return {name for base in bases for name in DEFINITION.findall(inspect.getsource(base))}


def is_own(node):
    return isinstance(node, ast.Attribute) and ast.unparse(node.value) in ("self", "cls")


def members(definition):
    """Yield the names that a class defines, or uses on itself."""
    yield from (node.attr for node in ast.walk(definition) if is_own(node))
    for node in definition.body:
        match node:
            case ast.FunctionDef() | ast.AsyncFunctionDef():
                yield node.name
            case ast.Assign(targets=[target, *_]) | ast.AnnAssign(target=target):
                yield ast.unparse(target)


def private_uses(module, packages, defined):
    nodes = list(ast.walk(ast.parse(inspect.getsource(module))))
    fragments = {part for node in nodes if isinstance(node, ast.JoinedStr) for part in node.values}
    for node in set(nodes) - fragments:
        match node:
            case ast.ClassDef() if node.name in vars(module):
                yield from set(members(node)) & inherited_by(vars(module)[node.name], packages)
            case ast.Attribute(attr=name) | ast.Constant(value=name) if not is_own(node):
                yield from {name} & defined
            case ast.Import() | ast.ImportFrom():
                for alias in node.names:
                    path = f"{getattr(node, 'module', '')}.{alias.name}".lstrip(".")
                    if path.partition(".")[0] in packages:
                        yield from DEFINITION.findall(path)


@pytest.mark.parametrize("name", PACKAGES)
def test_private_names_are_confined(name):
    defined = defined_in(PACKAGES[name])
    if name == "django":
        import_module("support.django_site").set_up()
    patterns = [f"{name}.py", f"{name}/**/*.py", f"py/integrations/{name}/**/*.py"]
    found = {}
    for path in (path for each in patterns for path in (ROOT / "velocity").glob(each)):
        dotted = ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
        if uses := set(private_uses(import_module(dotted), PACKAGES[name], defined)):
            found[dotted] = sorted(uses)
    found.pop(f"velocity.py.integrations.{name}.framework", None)
    assert not found


SAMPLE = """
import huey

class Sample(huey.Huey):
    _task_key = None

    def _execute(self, lock):
        from huey._module import _name
        return self._locks, self._mine, super()._emit, lock._key, getattr(lock, "_ttl")

class Unrelated:
    def _check_chord(self):
        return self._registry
"""


def test_the_check_finds_each_kind_of_use(tmp_path, monkeypatch):
    defined = defined_in(["huey"])
    (tmp_path / "private_sample.py").write_text(SAMPLE)
    monkeypatch.syspath_prepend(tmp_path)
    found = set(private_uses(import_module("private_sample"), ["huey"], defined))
    assert found == {"_task_key", "_execute", "_module", "_name", "_locks", "_emit", "_key", "_ttl"}
