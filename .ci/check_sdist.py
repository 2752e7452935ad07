"""Check that an sdist contains exactly the tracked files. Wheels are built and tested from it."""

import os
import subprocess
import sys
import tarfile

GENERATED = ("PKG-INFO", "setup.cfg", "velocitydb.egg-info/")

if not os.path.exists(".git"):
    sys.exit("this check must run in a git clone, to list the tracked files")
command = ["git", "-c", "safe.directory=*", "ls-files"]
tracked = subprocess.run(command, check=True, capture_output=True, text=True).stdout
expected = set(tracked.splitlines())
for path in sys.argv[1:]:
    with tarfile.open(path) as archive:
        names = [member.name.partition("/")[2] for member in archive if not member.isdir()]
    found = {name for name in names if not name.startswith(GENERATED)}
    if found != expected:
        missing, extra = sorted(expected - found), sorted(found - expected)
        sys.exit(f"{path}: missing files {missing}, unexpected files {extra}")
    print(f"{path}: {len(found)} files")
