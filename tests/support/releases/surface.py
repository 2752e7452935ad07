"""Prints or records the API surface: public names, signatures, values, commands and flags.

At each release, with all extras installed:

    PYTHONPATH=tests python -m support.releases.surface --record
"""

import argparse
import json
import sys
from pathlib import Path

from support.releases.surface_changes import breaking_changes
from support.releases.surface_commands import read_commands
from support.releases.surface_names import Entry, missing_packages, read_names

RECORD = Path(__file__).parents[2] / "releases" / "surface.json"


def recorded_surface() -> Entry:
    """Return the surface of the last release, which includes those of all earlier ones."""
    return json.loads(RECORD.read_text(encoding="utf-8"))


def to_json(value: object, indent: str = "") -> str:
    """Return JSON with one line for each member or flag, so that diffs are readable."""
    if not isinstance(value, dict) or not value:
        return json.dumps(value)
    inner = indent + " "
    lines = [f"{inner}{json.dumps(key)}: {to_json(each, inner)}" for key, each in value.items()]
    return "{\n" + ",\n".join(lines) + f"\n{indent}}}"


def main() -> None:
    parser = argparse.ArgumentParser(description="Print the API surface as JSON.")
    parser.add_argument(
        "--record", action="store_true", help=f"update {RECORD.name}, unless that loses an entry"
    )
    options = parser.parse_args()
    recorded = recorded_surface()
    current = {
        "names": read_names(),
        "commands": read_commands(recorded["commands"]),
        "skipped": missing_packages(),
    }
    if not options.record:
        print(to_json(current))
        return
    problems = [f"{package} must be installed" for package in current["skipped"].values()]
    problems += breaking_changes(recorded, current)
    if problems:
        sys.exit("\n".join(problems))
    RECORD.write_text(to_json(current) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
