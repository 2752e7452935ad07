"""import and export of third-party file formats, and their parsing flags."""

import json
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import velocity

PACKAGES = {
    "csv": None,
    "sqlite": None,
    "parquet": "pyarrow",
    "xlsx": "openpyxl",
    "bson": "bson",
    "yaml": "ruamel",
}


def command(*words, code=0):
    run = subprocess.run(
        [sys.executable, "-m", "velocity", *words, "-d", "data"], capture_output=True, text=True
    )
    assert run.returncode == code, (words, run.returncode, run.stderr)
    return run.stdout


def stored(name):
    with velocity.open("data", read_only=True) as db:
        return {doc.id: doc.fields for doc in db[name].scan()} if name in db else {}


Path("people.csv").write_bytes(
    "1; Åse ;2,5;03/04/2024;0150\n2;Bo;n/a;05/04/2024;0151\n".encode("windows-1252")
)
command(
    "import",
    "people.csv",
    "-c",
    "people",
    "--id-field",
    "id",
    "--header",
    "id,name,credit,since,zip",
    "--separator",
    ";",
    "--decimal",
    ",",
    "--null",
    "n/a",
    "--dates",
    "dmy",
    "--encoding",
    "windows-1252",
    "--clean",
)
people = {
    "1": {"id": 1, "name": "Åse", "credit": 2.5, "since": "2024-04-03", "zip": "0150"},
    "2": {"id": 2, "name": "Bo", "credit": None, "since": "2024-04-05", "zip": "0151"},
}
assert stored("people") == people

Path("answer.json").write_text(json.dumps({"results": [{"k": "a", "n": 1}, {"k": "b", "n": 2}]}))
listed = ["import", "answer.json", "--table", "results", "-c", "listed", "--id-field", "k"]
command(*listed, "--dry-run")
assert stored("listed") == {}
command(*listed, "--skip", "1")
assert list(stored("listed")) == ["b"]
Path("lines.jsonl").write_text('{"k": "b", "n": 3}\n{"no id": 1}\n{"k": "c", "n": 4}\n')
command(
    "import",
    "lines.jsonl",
    "-c",
    "listed",
    "--id-field",
    "k",
    "--insert-only",
    "--on-error",
    "skip",
    code=1,
)
assert {id: fields["n"] for id, fields in stored("listed").items()} == {"b": 2, "c": 4}

for format, package in PACKAGES.items():
    if package and find_spec(package) is None:
        print(f"not checked, {package} is not installed: {format}")
        continue
    command("export", "listed", "-o", f"listed.{format}", "--id-field", "key")
    command("import", f"listed.{format}", "-c", format, "--id-field", "key")
    assert {id: (fields["k"], fields["n"]) for id, fields in stored(format).items()} == {
        "b": ("b", 2),
        "c": ("c", 4),
    }, format
