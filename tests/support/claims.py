"""Finds the examples of the manual, the docstrings and examples/, and their concurrency claims."""

import ast
import doctest
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache

from support.manual import PAGES, ROOT, blocks_of, read_page

WORDS = re.compile(
    r"""(exactly|at.most|only|fires|runs?|ran|applied|happens?)[-\s]once | exactly\sone | atomic
      | concurren | simultaneous | (thread|process)-safe | mutual(ly)?\sexclusi | serializable
      | all.or.no | lost\supdate | never\slos | no\s\w+\sis\slost | \braces?\b | deduplicat | idempot
      | (only\sone|no\stwo|no\sother|all(\s\w+)?)\s(caller|worker|thread|process|writer|request)""",
    re.IGNORECASE | re.VERBOSE,
)
CALLS = re.compile(
    r"""\.( (run_)?transaction | transact | batch | compare_and_swap | find_one_and_\w+ | claim\w*
          | lock | lock_task | acquire | assign_process | incr | decr )\(""",
    re.VERBOSE,
)


@dataclass(frozen=True)
class Source:
    """A section of a page, a docstring or a program. Code has the line numbers of its file."""

    path: str
    text: str
    code: str
    preamble: str = ""  # the code of the page's earlier sections

    @property
    def claims(self) -> set[str]:
        return {each[0] for each in (*WORDS.finditer(self.text), *CALLS.finditer(self.text))}


def _placed(pieces: list[tuple[int, str]]) -> str:
    code = ""
    for line, source in pieces:
        code += "\n" * (line - 1 - code.count("\n")) + source
    return code


def sections(page: str, text: str) -> Iterator[tuple[str, Source]]:
    """Yield the sections that have an example. The first has the name of the page."""
    lines, blocks = text.splitlines(), blocks_of(text)
    starts = [0, *(n for n, line in enumerate(lines) if re.match("##+ ", line))]
    python = [(block.line, block.source) for block in blocks if block.language == "python"]
    for start, end in zip(starts, [*starts[1:], len(lines)]):
        if any(start < b.line <= end and b.language in ("python", "console") for b in blocks):
            anchor = "-".join(re.findall(r"[\w-]+", lines[start].lower()))
            visible = re.sub(r"(?s)<!--.*?-->|\]\([^)]*\)", "", "\n".join(lines[start:end]))
            code = _placed([each for each in python if start < each[0] <= end])
            preamble = _placed([each for each in python if each[0] <= start])
            yield f"{page}#{anchor}" if start else page, Source(page, visible, code, preamble)


def docstrings(path: str, text: str) -> Iterator[tuple[str, Source]]:
    """Yield the docstrings that have an example. The module's own has the name of the file."""
    kinds = ast.Module, ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef
    for node in ast.walk(ast.parse(text)) if ">>>" in text else ():
        if isinstance(node, kinds) and ">>>" in (docstring := ast.get_docstring(node, False) or ""):
            found = doctest.DocTestParser().get_examples(docstring)
            code = _placed([(node.body[0].lineno + each.lineno, each.source) for each in found])
            name = path if isinstance(node, ast.Module) else f"{path}#{node.name}"
            yield name, Source(path, docstring, code)


def _programs() -> Iterator[tuple[str, Source]]:
    for entry in sorted(ROOT.glob("examples/*")):
        files = [entry] if entry.suffix == ".py" else sorted(entry.rglob("*.py"))
        text = "".join(file.read_text(encoding="utf-8") for file in files)
        yield (name := f"examples/{entry.name}"), Source(name, text, text)


@cache
def sources() -> dict[str, Source]:
    """Return all examples by name."""
    modules = [*ROOT.glob("velocity/**/*.py"), *ROOT.glob("velocity/**/*.pyi")]
    paths = sorted(str(module.relative_to(ROOT)) for module in modules)
    found = [
        *(each for page in PAGES for each in sections(page, read_page(page))),
        *(each for path in paths for each in docstrings(path, read_page(path))),
        *_programs(),
    ]
    assert len(dict(found)) == len(found), "two examples in one file have the same name"
    return dict(found)
