"""Code does not parse or rewrite our own messages. It uses the codes and attributes of errors."""

import ast
import re
from pathlib import Path

import pytest

PACKAGE = Path(__file__).parents[2] / "velocity"

# It replaces the random name of a hidden collection, whatever the wording around that name.
HIDDEN_NAME = "py/embedded/migration.py"
# The files that read the messages of a library, which has no code for the cause.
FOREIGN = {
    "_core/filter_arguments.py": "regex",
    "py/embedded/search/index.py": "tantivy",
    "py/integrations/apscheduler/framework.py": "concurrent.futures",
    "py/mongodb/client/connection.py": "pymongo",
    "py/mongodb/client/driver.py": "pymongo",
    "py/mongodb/client/errors.py": "pymongo",
    "py/mongodb/client/redaction.py": "pymongo",
    "py/mongodb/definitions/ddl.py": "pymongo",
    "py/mongodb/reads/sorts.py": "pymongo",
    "py/tools/cli/utilities/shell_words.py": "json",
    "py/tools/formats/bson_files.py": "bson",
    "py/tools/formats/sqlite_tables.py": "sqlite3",
    "py/tools/formats/stored_size.py": "msgpack",
    "py/tools/formats/yaml_files.py": "yaml",
}

ERROR_NAME = re.compile(r"error|exception|failure|cause|rejection|warning")
PARTS = {"problem", "remedy", "effect", "strerror", "getMessage"}
RELEVANT = re.compile("|".join(["except", ERROR_NAME.pattern, *PARTS]))  # skips most functions
STRING_METHODS = re.compile(
    r"(starts|ends)with|replace|remove(pre|suf)fix|r?(partition|split|find|index)|splitlines|count"
)
PATTERN_METHODS = re.compile(r"search|(full)?match|subn?|find(all|iter)|split")


class Scope:
    """The expressions of a function that hold an error or the text of one."""

    def __init__(self, function):
        self.nodes = list(ast.walk(function))
        self.errors = {node.name for node in self.nodes if isinstance(node, ast.ExceptHandler)}
        self.texts = set()
        for node in self.nodes:
            if isinstance(node, ast.Assign) and self.is_text(node.value):
                self.texts.update(map(ast.unparse, node.targets))

    def is_error(self, node):
        name = getattr(node, "id", None) or getattr(node, "attr", "")
        return name in self.errors or bool(ERROR_NAME.search(name))

    def is_text(self, node):
        match node:
            case ast.Name(name):
                return name in self.texts
            case ast.Attribute(value, name):
                return name in PARTS or (name == "args" and self.is_error(value))
            case ast.Call(ast.Name("str" | "repr"), [value]) | ast.FormattedValue(value):
                return self.is_error(value) or self.is_text(value)
            case ast.Call(ast.Attribute() as method, arguments):
                return any(map(self.is_text, [method, method.value, *arguments]))
            case ast.JoinedStr(values) | ast.BoolOp(_, values):
                return any(map(self.is_text, values))
            case ast.Subscript(value):
                return self.is_text(value)
        return False

    def parses(self, node):
        match node:
            case ast.Call(ast.Attribute(_, "split"), []):  # it only normalizes white space
                return False
            case ast.Call(ast.Attribute(value, name), arguments):
                searched = arguments if PATTERN_METHODS.fullmatch(name) else []
                own = [value] if STRING_METHODS.fullmatch(name) else []
                return any(map(self.is_text, [*own, *searched]))
            case ast.Compare(_, [ast.In() | ast.NotIn()], [right]) if self.is_text(right):
                return True
            case ast.Compare(left, _, [right]):
                sides = left, right
                return any(map(self.is_text, sides)) and any(map(has_literal_text, sides))
        return False


def has_literal_text(node):
    values = getattr(node, "elts", [node])
    return any(isinstance(each, ast.Constant) and isinstance(each.value, str) for each in values)


def parses_messages(source):
    kinds = ast.FunctionDef, ast.AsyncFunctionDef
    lines = source.split("\n")
    functions = (node for node in ast.walk(ast.parse(source)) if isinstance(node, kinds))
    scopes = (
        Scope(function)
        for function in functions
        if RELEVANT.search(" ".join(lines[function.lineno - 1 : function.end_lineno]))
    )
    return any(scope.parses(node) for scope in scopes for node in scope.nodes)


def test_only_the_listed_files_parse_messages():
    paths = [path for path in PACKAGE.rglob("*.py") if parses_messages(path.read_text("utf-8"))]
    found = {path.relative_to(PACKAGE).as_posix() for path in paths}
    assert found == {HIDDEN_NAME, *FOREIGN}


@pytest.mark.parametrize(
    ("statement", "parses"),
    [
        ('"default=" in str(e)', True),
        ('"default=" in str(e).lower()', True),
        ('str(e) == "it is full"', True),
        ('e.args == ("it is full",)', True),
        ('e.args[0].startswith("a")', True),
        ("locked.problem.endswith(cause)", True),
        ('f"copy: {e}".replace("a", "b")', True),
        ('record.getMessage().replace("a", "b")', True),
        ('re.search("full", str(e))', True),
        ('text = str(e); text.partition(":")', True),
        ('e.code == "locked"', False),
        ("e.effect == NOTHING_CHANGED", False),
        ('e.amend(problem=f"after this update, {e.problem}")', False),
        ('str(name).startswith("$")', False),
    ],
)
def test_parsing_is_detected(statement, parses):
    source = f"def f():\n try: run()\n except Exception as e: {statement}"
    assert parses_messages(source) is parses
