"""Coding conventions that can be checked automatically."""

import ast
import functools
import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
PACKAGE = ROOT / "velocity"
CORE = PACKAGE / "_core"
COLUMNS_MAX = 100
FUNCTION_LINES_MAX = 70
PRINTING = ("py/tools/cli/", "py/tools/demo/")  # packages that may print

GENERATED = {path.with_suffix(".c").name for path in CORE.rglob("*.pyx")}
PYTHON = sorted(PACKAGE.rglob("*.py"))
SOURCES = sorted(
    path
    for pattern in ("*.c", "*.h", "*.pyx", "*.pxd", "*.pxi", "*.pyi", "*.py")
    for path in PACKAGE.rglob(pattern)
    if path.name not in GENERATED
)


def name_of(path):
    return str(path.relative_to(ROOT))


@functools.cache
def tree(path):
    return ast.parse(path.read_text(encoding="utf-8"))


def imports(path):
    """Yield the full names of the modules that a Python file imports."""
    for node in ast.walk(tree(path)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"{name_of(path)}: relative import"
            yield node.module


def assert_tidy(paths, complaints):
    """Assert that no file has a violation. One test covers all, since there are hundreds."""
    assert [f"{name_of(path)}: {what}" for path in paths for what in complaints(path)] == []


def functions(path):
    kinds = (ast.FunctionDef, ast.AsyncFunctionDef)
    return [node for node in ast.walk(tree(path)) if isinstance(node, kinds)]


def test_lines_are_short():
    def complaints(path):
        lines = path.read_text(encoding="utf-8").splitlines()
        return [f"line {n} is long" for n, line in enumerate(lines, 1) if len(line) > COLUMNS_MAX]

    assert_tidy(SOURCES, complaints)


def test_no_todo_markers():
    assert_tidy(
        SOURCES,
        lambda path: re.findall(r"\b(?:TODO|FIXME|XXX)\b", path.read_text(encoding="utf-8")),
    )


def test_functions_fit_a_screen():
    def complaints(path):
        for node in functions(path):
            length = node.end_lineno - node.body[0].lineno + 1
            if length > FUNCTION_LINES_MAX:
                yield f"{node.name}: {length} lines"

    assert_tidy(PYTHON, complaints)


def test_files_start_with_a_description():
    def complaints(path):
        if path.suffix == ".py":
            description = ast.get_docstring(tree(path))
        else:
            description = path.read_text(encoding="utf-8").startswith(f"/* {path.name}: ")
        return [] if description else ["has no docstring or header comment"]

    assert_tidy([*PYTHON, *CORE.rglob("*.h")], complaints)


def test_core_does_not_import_the_python_layer():
    for path in CORE.rglob("*.py"):
        assert not [
            name
            for name in imports(path)
            if not (name or "").startswith("velocity._core") and (name or "").startswith("velocity")
        ]
    for path in [*CORE.rglob("*.pyx"), *CORE.rglob("*.pxi")]:
        text = path.read_text(encoding="utf-8")
        assert not re.search(r"^\s*(c?import|from)\s+velocity\.py\b", text, re.MULTILINE)


def test_no_import_is_for_its_side_effect():
    """A lazy import whose name is never used does not run. One in a `try` block is never lazy."""

    def complaints(path):
        lines = path.read_text(encoding="utf-8").splitlines()
        return [
            f"line {node.lineno}"
            for node in tree(path).body
            if isinstance(node, (ast.Import, ast.ImportFrom))
            and "F401" in "".join(lines[node.lineno - 1 : node.end_lineno])
        ]

    assert_tidy(PYTHON, complaints)


def test_one_function_calls_realloc():
    def calls(path):
        return len(re.findall(r"(?<!\w)(?:\w+_Re|re)alloc\(", path.read_text(encoding="utf-8")))

    assert {name_of(path): calls(path) for path in SOURCES if calls(path)} == {
        "velocity/_core/base/buffer.c": 1
    }


def test_python_layer_imports_only_allowed_core_modules():
    allowed = (
        "arguments",
        "codec",
        "document",
        "engine",
        "errors",
        "filter",
        "filter_arguments",
        "foreign",
        "instances",
        "interrupts",
        "limits",
        "loggers",
        "plurals",
        "pydantic_schemas",
        "reprs",
        "suggestions",
        "unset",
        "usage",
        "waiting",
    )

    def complaints(path):
        return {name for name in imports(path) if name.startswith("velocity._core")} - {
            f"velocity._core.{name}" for name in allowed
        }

    assert_tidy((PACKAGE / "py").rglob("*.py"), complaints)


def test_the_library_logs_through_its_own_loggers():
    """Otherwise the NullHandler may be missing, and Python prints the message."""

    def complaints(path):
        if path == CORE / "loggers.py" or path.is_relative_to(PACKAGE / "py/tools/cli"):
            return []
        return re.findall(r'getLogger\((?:__name__|"velocity[."])', path.read_text("utf-8"))

    assert_tidy(PYTHON, complaints)


def test_no_object_changes_its_class():
    def complaints(path):
        for node in ast.walk(tree(path)):
            if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store):
                if node.attr == "__class__":
                    yield f"line {node.lineno} assigns __class__"

    assert_tidy(PYTHON, complaints)


def test_only_tools_print():
    def complaints(path):
        for node in ast.walk(tree(path)):
            if (
                isinstance(node, ast.Call)
                and isinstance(node.func, ast.Name)
                and node.func.id == "print"
            ):
                yield f"line {node.lineno} prints"

    assert_tidy(
        [path for path in PYTHON if not any(part in name_of(path) for part in PRINTING)], complaints
    )


def test_the_top_level_workflow_is_a_link():
    link = ROOT / "wheels.yml"
    assert link.is_symlink()
    assert link.resolve() == ROOT / ".github" / "workflows" / "wheels.yml"
