"""The public API is documented: in `help`, in editors and in the API reference.

Editors read the source or its .pyi stub without running it, so most tests here do the same.
"""

import ast
import doctest
import importlib
import inspect
import pkgutil
import pydoc
import re
from collections.abc import Iterator

import pytest

import velocity
from support import api_pages
from support.definitions import Definition, definitions, members, resolve

MODULES = ("velocity", "velocity.aio", "velocity.backend", "velocity.colonyos")
PUBLIC = [
    *(f"{module}.{name}" for module in MODULES for name in importlib.import_module(module).__all__),
    *api_pages.RETURNED,
]
REFERENCE = "\n".join(page.read_text(encoding="utf-8") for page in api_pages.PAGES)
ENTRIES = [api_pages.path_of(label) for label in api_pages.ENTRY.findall(REFERENCE)]


def surface(path: str) -> Iterator[tuple[str, Definition | None]]:
    """Yield a public class or function, and the members of a class."""
    module, _, name = path.rpartition(".")
    yield name, resolve(module, name)
    thing = pkgutil.resolve_name(path)
    if inspect.isclass(thing):
        yield from ((f"{name}.{each}", member) for each, member in members(thing).items())


def parameters(function: ast.FunctionDef | ast.AsyncFunctionDef) -> list[str]:
    args = function.args
    every = [*args.posonlyargs, *args.args, args.vararg, *args.kwonlyargs, args.kwarg]
    return [each.arg for each in every if each and each.arg not in ("self", "cls")]


def needing_entries(function: ast.FunctionDef | ast.AsyncFunctionDef) -> set[str]:
    """Return the parameters that the signature does not explain.

    It explains a required one that is an id or a name, or has the name of its class.
    """
    args = function.args
    positional = [*args.posonlyargs, *args.args]
    obvious = {
        each.arg
        for each in positional[: len(positional) - len(args.defaults)]
        if re.fullmatch(r"(\w+_)?(id|name)", each.arg)
        or (each.annotation and ast.unparse(each.annotation).lower() == each.arg.replace("_", ""))
    }
    return set(parameters(function)) - obvious


def documented_arguments(docstring: str) -> list[str] | None:
    """Return the names in the `Args:` section, or None if there is no such section."""
    section = re.search(r"^Args:\n((?:(?: .*)?(?:\n|$))*)", docstring, re.MULTILINE)
    return section and re.findall(r"^ {4}\*{0,2}(\w+):", section[1], re.MULTILINE)


def problem_of(definition: Definition | None) -> str | None:
    if definition is None or not definition.docstring:
        return "no docstring"
    node, docstring, _ = definition
    documented = documented_arguments(docstring)
    if isinstance(node, ast.ClassDef):
        constructor = definitions(node.body).get("__init__")
        if documented is None or constructor is None:
            return None  # a record, or a class that users do not instantiate
        node = constructor.node
    elif isinstance(node, ast.Assign):
        return None
    elif documented is None and re.search(rf"`\w+\.{node.name}`", docstring):
        return None  # refers to the method of the same name that documents the arguments
    elif any(ast.unparse(each).endswith(".setter") for each in node.decorator_list):
        return None
    if not needing_entries(node) <= set(documented or []) <= set(parameters(node)):
        return f"Args has {documented}, but the parameters are {parameters(node)}"
    return None


def is_constant(path: str) -> bool:
    return not callable(pkgutil.resolve_name(path))


@pytest.mark.parametrize("path", [path for path in PUBLIC if not is_constant(path)])
def test_editors_see_a_docstring_with_the_right_arguments(path):
    problems = {name: problem_of(definition) for name, definition in surface(path)}
    assert [f"{name}: {problem}" for name, problem in problems.items() if problem] == []


@pytest.mark.parametrize(
    ("source", "problem"),
    [
        ("def f(a): ...", "no docstring"),
        ("f = wraps(g)", "no docstring"),
        ('def f(a): "Do it."', "Args has None"),
        ('def f(a): "See `Other.g`."', "Args has None"),
        ('def f(colony_name=None): "Do it."', "Args has None"),
        ('def f(id): "Do it.\\n\\nArgs:\\n    key: One."', "Args has ['key']"),
        ('def f(a, b): "Do it.\\n\\nArgs:\\n    a: One."', "Args has ['a']"),
        (
            'class f:\n "It.\\n\\nArgs:\\n    b: One."\n def __init__(self, a): ...',
            "Args has ['b']",
        ),
    ],
)
def test_faulty_docstrings_are_detected(source, problem):
    assert problem_of(definitions(ast.parse(source).body)["f"]).startswith(problem)


def test_obvious_arguments_need_no_entry():
    source = 'def f(colony_name: str, id: str, function_spec: FunctionSpec): "Do it."'
    assert problem_of(definitions(ast.parse(source).body)["f"]) is None


def test_wrapped_inherited_and_compiled_members_are_checked():
    assert {"get", "memoize", "cluster"} <= set(members(velocity.aio.AsyncVelocityDB))
    assert "find" in members(velocity.backend.CollectionHandle)
    assert "version" in members(velocity.Document)


def test_reference_covers_every_public_name():
    def is_covered(path):
        return path in ENTRIES or (is_constant(path) and f"`{path.split('.')[-1]}`" in REFERENCE)

    assert [path for path in PUBLIC if not is_covered(path)] == []


def test_reference_has_only_public_names_once_each():
    assert [path for path in ENTRIES if path not in PUBLIC or ENTRIES.count(path) > 1] == []


def test_reference_names_no_module_that_may_move():
    assert re.findall(r"velocity\.(?:py|_core)\b[\w.]*", REFERENCE) == []


@pytest.mark.parametrize("page", api_pages.PAGES, ids=lambda page: page.stem)
def test_reference_is_up_to_date(page):
    assert page.read_text(encoding="utf-8") == api_pages.updated(page), api_pages.__doc__


@pytest.mark.parametrize(
    "name",
    [
        "velocity",
        "velocity.py.api.collection",
        "velocity.py.api.collection.by_filter",
        "velocity.py.api.collection.queries",
        "velocity.py.api.memoized.decorator",
        "velocity.py.api.open",
        "velocity.py.api.transactions.transaction",
        "velocity.py.api.typed.collection",
        "velocity.py.schema.definition",
    ],
)
def test_examples_are_correct(name):
    result = doctest.testmod(importlib.import_module(name))
    assert result.attempted >= 1 and result.failed == 0


def test_package_help_starts_with_an_example():
    lines = pydoc.render_doc(velocity, renderer=pydoc.plaintext).splitlines()
    assert any("velocity.open()" in line for line in lines[:12])
    for name in ("velocity.Collection", "velocity.VelocityDB", "velocity.Config"):
        assert any(f"help({name})" in line for line in lines[:45])


@pytest.mark.parametrize(
    ("function", "result"),
    [
        (velocity.open, "VelocityDB"),
        (velocity.aio.open, "Awaitable[AsyncVelocityDB]"),
        (velocity.aio.connect, "Awaitable[AsyncVelocityDB]"),
    ],
)
def test_help_shows_what_opening_returns(function, result):
    text = pydoc.render_doc(function, renderer=pydoc.plaintext)
    assert f"-> {result}" in text.replace("'", "")


def test_open_has_the_parameters_of_config_and_passes_on_each():
    settings = inspect.signature(velocity.Config).parameters
    assert list(inspect.signature(velocity.open).parameters.values()) == list(settings.values())
    for name in settings:
        with pytest.raises(velocity.ConfigError, match=name):
            velocity.open(**{name: object()})
