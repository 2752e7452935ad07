"""A wheel holds what users need and nothing else: no C sources, no headers, nothing for tests."""

import sys
import zipfile
from pathlib import Path

WANTED = (
    "velocity/py.typed",
    "velocity/_core/engine.pyi",
    "velocity/py/cli/program.py",
    "velocity/py/cli/web/page.html",
    "velocity/py/cli/web/page.js",
)
EXTENSIONS = {"codec", "document", "engine", "filter", "grouping", "waiting"}
REFUSED = (".c", ".h", ".pyx", ".pxd", ".pxi", "testing/__init__.py")

for path in sys.argv[1:]:
    names = zipfile.ZipFile(path).namelist()
    missing = [name for name in WANTED if name not in names]
    if not any(name.endswith(".dist-info/sboms/velocitydb.cdx.json") for name in names):
        missing.append("its bill of materials")
    outside = [n for n in names if not n.startswith(("velocity/", "velocitydb-"))]
    extra = [name for name in names if name.endswith(REFUSED)] + outside
    built = {Path(name).name.split(".")[0] for name in names if name.endswith(".so")}
    if built != EXTENSIONS:
        sys.exit(f"{path}: extensions {sorted(built)}, wanted {sorted(EXTENSIONS)}")
    if missing or extra:
        sys.exit(f"{path}: missing {missing}, should not be there {extra}")
    print(f"{path}: {len(names)} files")
