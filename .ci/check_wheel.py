"""Check that a wheel contains the runtime files, and no C sources, headers or test modules."""

import re
import sys
import zipfile
from pathlib import Path

from check_dependencies import ROOT, RUNTIME_EXTRAS

REQUIRED = (
    "velocity/py.typed",
    "velocity/_core/engine.pyi",
    "velocity/py/tools/cli/program.py",
    *(
        str(path.relative_to(ROOT))
        for path in (ROOT / "velocity/py/tools/console/static").iterdir()
    ),
)
EXTENSIONS = {"codec", "document", "engine", "filter", "instances", "limits", "waiting"}
FORBIDDEN = (".c", ".h", ".pyx", ".pxd", ".pxi", "testing/__init__.py")

for path in sys.argv[1:]:
    wheel = zipfile.ZipFile(path)
    names = wheel.namelist()
    missing = [name for name in REQUIRED if name not in names]
    sboms = [name for name in names if name.endswith(".dist-info/sboms/velocitydb.cdx.json")]
    if not sboms:
        missing.append("the SBOM")
    elif wrong := RUNTIME_EXTRAS ^ set(re.findall(r"extra (\w+): ", wheel.read(sboms[0]).decode())):
        sys.exit(f"{path}: the SBOM must list exactly the runtime extras, but differs in {wrong}")
    outside = [n for n in names if not n.startswith(("velocity/", "velocitydb-"))]
    extra = [name for name in names if name.endswith(FORBIDDEN)] + outside
    built = {Path(name).name.split(".")[0] for name in names if name.endswith(".so")}
    if built != EXTENSIONS:
        sys.exit(f"{path}: expected extensions {sorted(EXTENSIONS)}, got {sorted(built)}")
    if missing or extra:
        sys.exit(f"{path}: missing files {missing}, unexpected files {extra}")
    print(f"{path}: {len(names)} files")
