"""Writes YAML that has the same meaning in versions 1.1 (PyYAML) and 1.2, through ruamel.yaml."""

from __future__ import annotations

import io
import math
import re
from datetime import datetime, timedelta
from typing import IO, Any

from velocity.py.formats.conversion import datetimes_in
from velocity.py.formats.selection import Selection
from velocity.py.formats.streams import missing_library
from velocity.py.formats.yaml_files import TAG, TEXT_MAX, VALUES_MAX

# Any string that does not start with a letter, and the words for booleans and null.
_QUOTED = re.compile(r"[\W\d]|_[\d_]*\Z|(?:y|n|yes|no|on|off|true|false|null)\Z", re.IGNORECASE)


def write(file: IO[bytes], selection: Selection) -> None:
    """Write the documents as one list, without holding them all in memory."""
    yaml, size = _dumper(), 0
    for id, fields in selection.rows():
        for name, value in fields.items():
            if not all(map(_has_plain_offset, datetimes_in(value))):
                selection.warn(name, id, "datetimes whose UTC offset has seconds become strings")
        text = io.StringIO()
        yaml.dump([fields], text)
        data = text.getvalue()
        if len(data) > VALUES_MAX and max(_count(fields), data.count("\n")) > VALUES_MAX:
            selection.add_warning(
                f"import rejects YAML documents of more than {VALUES_MAX:,} values or lines"
            )
        file.write(data.encode())
        size += len(data)
    if not size:
        file.write(b"[]\n")
    if size > TEXT_MAX:
        selection.add_warning(
            f"the file has more than the {TEXT_MAX >> 20} million characters of YAML that import "
            "reads"
        )


def _count(value: Any) -> int:
    """Return the number of values, including lists and objects."""
    items = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
    return 1 + sum(map(_count, items))


def _has_plain_offset(value: datetime) -> bool:
    return not (value.utcoffset() or timedelta()) % timedelta(minutes=1)


def _dumper() -> Any:
    try:
        from ruamel.yaml import YAML
        from ruamel.yaml.representer import SafeRepresenter
    except ImportError:
        raise missing_library("--format yaml", "ruamel.yaml") from None

    class Representer(SafeRepresenter):
        """Writes no aliases, because the next item would reuse their names."""

        def ignore_aliases(self, data: Any) -> bool:
            return True

    Representer.add_representer(str, _string)
    Representer.add_representer(float, _float)
    Representer.add_representer(datetime, _datetime)
    yaml = YAML(typ="safe", pure=True)
    yaml.Representer = Representer
    yaml.default_flow_style, yaml.width = False, TEXT_MAX
    yaml.representer.sort_base_mapping_type_on_output = False
    return yaml


def _string(representer: Any, text: str) -> Any:
    """Use double quotes for unprintable characters: no other style keeps all line ends."""
    style = '"' if not text.isprintable() else "'" if _QUOTED.match(text) else None
    return representer.represent_scalar(f"{TAG}str", text, style)


def _float(representer: Any, number: float) -> Any:
    """Always write a decimal point: 1e+20 is a string in YAML 1.1."""
    if not math.isfinite(number):
        return representer.represent_float(number)
    text = repr(number)
    return representer.represent_scalar(
        f"{TAG}float", text.replace("e", "e" if "." in text else ".0e")
    )


def _datetime(representer: Any, value: datetime) -> Any:
    if _has_plain_offset(value):
        return representer.represent_datetime(value)
    return _string(representer, value.isoformat())
