"""YAML 1.2, through ruamel.yaml. In this version `yes`, `on` and `no` are strings."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from decimal import Decimal
from typing import IO, Any

from velocity.py.cli.common.errors import CorruptInputError, InputError
from velocity.py.cli.common.json_text import is_out_of_float_range
from velocity.py.cli.formats.conversion import to_field_value
from velocity.py.cli.formats.nested_lists import items_of
from velocity.py.cli.formats.streams import Text, missing_library

TEXT_MAX = 1 << 26  # characters per file, which is read into memory
NODES_MAX = 10_000_000  # values per file, with aliases expanded


def documents(text: Text, table: str | None) -> Iterator[tuple[int, Any]]:
    """Yield the file's documents. A top-level list, or the list `table`, yields its items."""
    try:
        from ruamel.yaml import YAML
        from ruamel.yaml.constructor import SafeConstructor
        from ruamel.yaml.error import MarkedYAMLError, YAMLError
    except ImportError:
        raise missing_library("--format yaml", "ruamel.yaml") from None

    class Constructor(SafeConstructor):
        """Reads an out-of-range float as a Decimal, so that only its item is rejected."""

        def construct_yaml_float(self, node: Any) -> Any:
            value = super().construct_yaml_float(node)
            literal = self.construct_scalar(node)
            return Decimal(literal) if is_out_of_float_range(literal, value) else value

    Constructor.add_constructor("tag:yaml.org,2002:float", Constructor.construct_yaml_float)
    yaml = YAML(typ="safe")
    yaml.Constructor = Constructor
    number = 0
    try:
        for document in yaml.load_all(_read_all(text)):
            _count(document, {})
            bare = isinstance(document, list) and table is None
            for item in document if bare else items_of(document, table):
                number += 1
                try:
                    yield number, item if isinstance(item, InputError) else to_field_value(item)
                except InputError as error:
                    yield number, error
    except MarkedYAMLError as error:
        line = f" in line {error.problem_mark.line + 1}" if error.problem_mark else ""
        yield (
            number + 1,
            CorruptInputError(f"invalid YAML: {str(error.problem).splitlines()[0]}{line}"),
        )
    except (YAMLError, ValueError) as error:
        yield number + 1, CorruptInputError(f"invalid YAML: {str(error).splitlines()[0]}")
    except InputError as error:
        yield number + 1, CorruptInputError(str(error))
    except RecursionError:
        yield number + 1, CorruptInputError("invalid YAML: nested too deeply")


def write_list(file: IO[bytes], items: Iterable[Any]) -> None:
    """Write the items as one YAML list, without holding them all in memory."""
    try:
        from ruamel.yaml import YAML
        from ruamel.yaml.representer import SafeRepresenter
    except ImportError:
        raise missing_library("--format yaml", "ruamel.yaml") from None

    class Representer(SafeRepresenter):
        """Writes no aliases, because the next item would reuse their names."""

        def ignore_aliases(self, data: Any) -> bool:
            return True

        def represent_str(self, data: Any) -> Any:
            """Use double quotes for unprintable characters: no other style keeps all line ends."""
            style = None if data.isprintable() else '"'
            return self.represent_scalar("tag:yaml.org,2002:str", data, style)

    Representer.add_representer(str, Representer.represent_str)
    yaml = YAML(typ="safe", pure=True)
    yaml.Representer = Representer
    yaml.default_flow_style, yaml.width = False, TEXT_MAX
    yaml.representer.sort_base_mapping_type_on_output = False
    for item in items:
        yaml.dump([item], file)


def _read_all(text: Text) -> str:
    parts: list[str] = []
    size = 0
    while (piece := text.read()) is not None:
        parts.append(piece)
        size += len(piece)
        if size > TEXT_MAX:
            raise InputError(f"the YAML file has more than {TEXT_MAX >> 20} million characters")
    if text.broken:
        raise InputError(text.broken)
    return "".join(parts)


def _count(value: Any, counted: dict[int, int]) -> int:
    """Count the values with aliases expanded. Raises InputError for a cycle or too many."""
    if not isinstance(value, (list, dict)):
        return 1
    known = counted.get(id(value))
    if known == 0:
        raise InputError("recursive YAML aliases are not supported")
    if known is None:
        counted[id(value)] = 0
        items = value.values() if isinstance(value, dict) else value
        known = counted[id(value)] = 1 + sum(_count(item, counted) for item in items)
        if known > NODES_MAX:
            raise InputError(f"the YAML has more than {NODES_MAX:,} values with aliases expanded")
    return known
