"""Check that a wheel contains the runtime files, and no C sources, headers or test modules."""

import sys
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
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
    names = zipfile.ZipFile(path).namelist()
    missing = [name for name in REQUIRED if name not in names]
    outside = [n for n in names if not n.startswith(("velocity/", "velocitydb-"))]
    extra = [name for name in names if name.endswith(FORBIDDEN)] + outside
    built = {Path(name).name.split(".")[0] for name in names if name.endswith(".so")}
    if built != EXTENSIONS:
        sys.exit(f"{path}: expected extensions {sorted(EXTENSIONS)}, got {sorted(built)}")
    if missing or extra:
        sys.exit(f"{path}: missing files {missing}, unexpected files {extra}")
    print(f"{path}: {len(names)} files")
