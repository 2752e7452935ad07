"""serve and connect: the same methods, results and errors over a unix socket, TCP and TLS."""

import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from fractions import Fraction

import velocity
from velocity import BatchOperation, TLSConfig


def refused(error, call, *arguments, **settings):
    try:
        call(*arguments, **settings)
    except error as found:
        return found
    raise AssertionError(f"no {error.__name__}")


def work(remote, name):
    users = remote.create_collection(name, {"fields": {"age": "int"}}, consistency="strong")
    assert (
        isinstance(remote, velocity.VelocityDB)
        and remote.owner == os.getpid()
        and remote.config.storage_mode.value == "persistent"
    )
    assert (
        users.create_index("age") == "age_1"
        and users.put_many((f"u{n}", {"age": n}) for n in range(5)) == 5
    )
    assert (
        users["u1"] == db[name]["u1"]
        and users["u1"].modified == db[name]["u1"].modified
        and users.get("nobody") is None
    )
    assert [doc.id for doc in users.find({"age": {"$gt": 2}}, sort="-age")] == [
        "u4",
        "u3",
    ] and list(users) == [f"u{n}" for n in range(5)]
    with users.watch() as changes:
        assert users.compare_and_swap("u0", expected_version=1, value={"age": 10}).success
        assert changes.next(timeout=60).document["age"] == 10
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda _: users.update("u1", {"$inc": {"age": 1}}), range(20)))
    with remote.transaction() as tx:
        tx.put(name, "sum", {"age": tx.get(name, "u0")["age"] + tx.get(name, "u1")["age"]})
    remote.batch([BatchOperation("delete", name, "u2")])
    assert (
        db[name]["sum"]["age"] == 31
        and len(db[name]) == 5
        and remote.health().ok
        and remote.stats().documents == db.stats().documents
    )
    refused(velocity.DuplicateKeyError, users.insert, "u1", {})
    refused(velocity.SchemaError, users.put, "u1", {"age": "old"})
    refused(KeyError, users.__getitem__, "nobody")


db = velocity.open("data", storage_mode="persistent")
server = velocity.serve(db, "unix:data/app.sock", "127.0.0.1:0", tls=None, insecure=False)
assert len(server.addresses) == 2 and not server.addresses[1].endswith(":0") and server.clients == 0
for number, address in enumerate(server.addresses):
    with velocity.connect(address, timeout=60) as remote:
        work(remote, f"users {number}")
    refused(velocity.DatabaseClosedError, remote.list_collections)
with velocity.connect(
    "unix:data/nobody.sock", server.addresses[1], timeout=60, default=float, insecure=False
) as remote:
    remote.put("users 0", "half", {"share": Fraction(1, 2)})
    assert db["users 0"]["half"]["share"] == 0.5 and remote.backup("remote.vdb").documents == 11
server.close()
assert (
    refused(velocity.UnavailableError, velocity.connect, "unix:data/app.sock", timeout=0).outcome
    == "not-applied"
)

if shutil.which("openssl"):
    subprocess.run(
        [
            sys.executable,
            "-m",
            "velocity",
            "cluster",
            "init-certs",
            "certs",
            "server=127.0.0.1",
            "admin",
        ],
        check=True,
        capture_output=True,
    )
    ours = TLSConfig(ca="certs/ca.pem", cert="certs/server.pem", key="certs/server.key")
    theirs = TLSConfig("certs/ca.pem", "certs/admin.pem", "certs/admin.key", check_hostname=True)
    assert (
        ours.ca == theirs.ca
        and ours.cert != theirs.cert
        and ours.check_hostname
        and ours.for_server().verify_mode == theirs.for_client().verify_mode
    )
    with (
        velocity.serve(db, "127.0.0.1:0", tls=ours) as server,
        velocity.connect(*server.addresses, tls=theirs, timeout=60) as remote,
    ):
        work(remote, "users with tls")
else:
    print("not checked, the program openssl is not installed: TLS")
db.close()
