"""Smoke test of the installed package: put and get, alone and shared with a second process."""

import os
import subprocess
import sys
import tempfile

source_trees = [path for path in sys.path if os.path.exists(os.path.join(path or ".", "setup.py"))]
sys.path[:] = [path for path in sys.path if path not in source_trees]

import velocity  # noqa: E402  (after the source tree is removed from sys.path)

SECOND_PROCESS = """
import os, sys, velocity
with velocity.open(sys.argv[1], share=True) as db:
    assert db.owner == os.getppid()
    for age in range(30, 40):
        assert db["users"]["user1"]["age"] == age
        db["users"].update("user1", {"$inc": {"age": 1}})
    assert db["users"].count({"age": 40}) == 1
"""

with tempfile.TemporaryDirectory() as directory:
    with velocity.open(directory) as db:
        db.create_collection("users").put("user1", {"name": "John Doe", "age": 30})
    with velocity.open(directory) as db:
        assert db["users"]["user1"]["age"] == 30
    with velocity.open(directory, share=True) as db:
        command = [sys.executable, "-c", SECOND_PROCESS, directory]
        subprocess.run(command, cwd=directory, check=True, timeout=300)
        assert db["users"]["user1"]["age"] == 40
    assert velocity.verify(directory).ok
assert os.path.exists(os.path.join(os.path.dirname(velocity.__file__), "py.typed"))
print(f"velocity {velocity.__version__} from {os.path.dirname(velocity.__file__)} works")
