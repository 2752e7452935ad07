"""YAML 1.2, through ruamel.yaml: `yes`, `on` and `no` are texts there, as people mean them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from decimal import Decimal
from typing import IO, Any

from velocity.py.cli.common.errors import DamageError, InputError
from velocity.py.cli.common.json_text import is_beyond_floats
from velocity.py.cli.formats.conversion import stored
from velocity.py.cli.formats.nested_lists import items_of
from velocity.py.cli.formats.streams import Text, needs

TEXT_MAX = 1 << 26  # characters of a file: it is in memory whole
NODES_MAX = 10_000_000  # values of a file, with each alias written out


def documents(text: Text, table: str | None) -> Iterator[tuple[int, Any]]:
    """The documents of a file, or the items where one is a list, or has one of this name."""
    try:
        from ruamel.yaml import YAML
        from ruamel.yaml.constructor import SafeConstructor
        from ruamel.yaml.error import MarkedYAMLError, YAMLError
    except ImportError:
        raise needs("--format yaml", "ruamel.yaml") from None

    class Constructor(SafeConstructor):
        """Keeps a number that is beyond floats, so that its item alone is refused."""

        def construct_yaml_float(self, node: Any) -> Any:
            value = super().construct_yaml_float(node)
            written = self.construct_scalar(node)
            return Decimal(written) if is_beyond_floats(written, value) else value

    Constructor.add_constructor("tag:yaml.org,2002:float", Constructor.construct_yaml_float)
    yaml = YAML(typ="safe")
    yaml.Constructor = Constructor
    number = 0
    try:
        for document in yaml.load_all(_whole(text)):
            _count(document, {})
            bare = isinstance(document, list) and table is None
            for item in document if bare else items_of(document, table):
                number += 1
                try:
                    yield number, item if isinstance(item, InputError) else stored(item)
                except InputError as error:
                    yield number, error
    except MarkedYAMLError as error:
        line = f" in line {error.problem_mark.line + 1}" if error.problem_mark else ""
        yield number + 1, DamageError(f"not YAML: {str(error.problem).splitlines()[0]}{line}")
    except (YAMLError, ValueError) as error:
        yield number + 1, DamageError(f"not YAML: {str(error).splitlines()[0]}")
    except InputError as error:
        yield number + 1, DamageError(str(error))
    except RecursionError:
        yield number + 1, DamageError("not YAML: nested too deeply")


def write_list(file: IO[bytes], items: Iterable[Any]) -> None:
    """One list, an item at a time."""
    try:
        from ruamel.yaml import YAML
        from ruamel.yaml.representer import SafeRepresenter
    except ImportError:
        raise needs("--format yaml", "ruamel.yaml") from None

    class Representer(SafeRepresenter):
        """Writes no aliases, whose names would come again in the next item."""

        def ignore_aliases(self, data: Any) -> bool:
            return True

        def represent_str(self, data: Any) -> Any:
            """Only double quotes keep every kind of line end."""
            style = None if data.isprintable() else '"'
            return self.represent_scalar("tag:yaml.org,2002:str", data, style)

    Representer.add_representer(str, Representer.represent_str)
    yaml = YAML(typ="safe", pure=True)
    yaml.Representer = Representer
    yaml.default_flow_style, yaml.width = False, TEXT_MAX
    yaml.representer.sort_base_mapping_type_on_output = False
    for item in items:
        yaml.dump([item], file)


def _whole(text: Text) -> str:
    parts: list[str] = []
    size = 0
    while (piece := text.read()) is not None:
        parts.append(piece)
        size += len(piece)
        if size > TEXT_MAX:
            raise InputError(f"a YAML file of more than {TEXT_MAX >> 20} million characters")
    if text.broken:
        raise InputError(text.broken)
    return "".join(parts)


def _count(value: Any, counted: dict[int, int]) -> int:
    """How many values there are. An alias can stand for a million others, or for itself."""
    if not isinstance(value, (list, dict)):
        return 1
    known = counted.get(id(value))
    if known == 0:
        raise InputError("an alias stands for what contains it")
    if known is None:
        counted[id(value)] = 0
        items = value.values() if isinstance(value, dict) else value
        known = counted[id(value)] = 1 + sum(_count(item, counted) for item in items)
        if known > NODES_MAX:
            raise InputError(f"aliases make more than {NODES_MAX:,} values of it")
    return known
