"""One process owns a directory. Other processes and forked children get an error."""

import os
import subprocess
import sys

import velocity

db = velocity.open("owned")
db.create_collection("c").put("a", {})
program = """
import velocity
try:
    velocity.open("owned")
except velocity.DatabaseLockedError as error:
    print(error.pid)
"""
assert (
    int(subprocess.run([sys.executable, "-c", program], capture_output=True, check=True).stdout)
    == os.getpid()
)
child = os.fork()
if child == 0:
    try:
        db["c"].get("a")
    except velocity.DatabaseLockedError:
        os._exit(7)
    os._exit(1)
assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
assert "a" in db["c"]
db.close()
with velocity.open("owned") as db:
    assert "a" in db["c"]
