"""read_only=True while another process writes, opening a directory twice, and create=False."""

import subprocess
import sys
import time

import velocity

OWNER = """
import sys, velocity
with velocity.open("data", storage_mode="persistent") as db:
    users = db.create_collection("users", if_not_exists=True)
    for line in sys.stdin:
        users.put(line.strip(), {"length": len(line.strip())})
        if line == "index\\n":
            users.create_index("length")
        print("done", flush=True)
"""


def write(id):
    owner.stdin.write(f"{id}\n")
    owner.stdin.flush()
    assert owner.stdout.readline() == "done\n"


def refused(error, call, *arguments, **settings):
    try:
        call(*arguments, **settings)
    except error:
        return True


assert refused(velocity.NotFoundError, velocity.open, "nothing", create=False)
with subprocess.Popen(
    [sys.executable, "-c", OWNER], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
) as owner:
    write("ada")
    reader = velocity.open("data", read_only=True, cache_size="8MB")
    users = reader["users"]
    assert reader.config.read_only and reader.owner == owner.pid and users["ada"]["length"] == 3
    with users.watch() as changes:
        write("grace")
        assert changes.next(timeout=60).id == "grace"
    write("index")
    reader.refresh(timeout=60)
    assert users.count({"length": 5}) == 2
    end = time.monotonic() + 60
    while [index.name for index in users.indexes] != [
        "length_1"
    ]:  # the reader builds its own index
        assert time.monotonic() < end
        time.sleep(0.01)
    assert reader.stats().lag >= 0 and "following" in reader.health().checks
    with reader.transaction() as tx:
        assert tx.get("users", "ada").version == 1
    assert refused(velocity.ReadOnlyError, users.put, "bob", {}) and refused(
        velocity.ReadOnlyError, reader.create_collection, "more"
    )
    assert refused(velocity.DatabaseLockedError, velocity.open, "data")
assert owner.returncode == 0 and len(users) == 3
assert reader.backup("reader.vdb").documents == 3
reader.close()

db, again = (
    velocity.open("data", storage_mode="persistent"),
    velocity.open("data", storage_mode="persistent"),
)
again["users"].put("bob", {})
again.close()
assert len(db["users"]) == 4 and refused(
    velocity.ConfigError, velocity.open, "data", storage_mode="hybrid"
)
db.close()
