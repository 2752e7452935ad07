"""set_access on a running server, asyncio's fetch_ methods, and delegate_ownership."""

import asyncio
import hashlib
import os
import subprocess
import sys

import velocity

TOKEN = "a" * 64


def grants(role):
    return [
        velocity.Grant(role, token_hashes=["sha256:" + hashlib.sha256(TOKEN.encode()).hexdigest()])
    ]


async def client(address):
    async with await velocity.aio.connect(address, token=TOKEN, timeout=60) as remote:
        users = await remote.collection("users")
        assert (
            (await remote.fetch_config()).storage_mode == "persistent"
            and await remote.fetch_owner() == os.getpid()
            and list((await users.fetch_schema()).fields) == ["age"]
        )
        before = await users.fetch_change_count()
        assert (
            await users.put("ada", {"age": 36}) == 1 and await users.fetch_change_count() != before
        )
        velocity.set_access(db, grants("read-only"))
        try:
            await users.delete("ada")
        except velocity.PermissionDeniedError:
            return (await users.get("ada"))["age"]


with (
    velocity.open("data", storage_mode="persistent", access=grants("admin")) as db,
    velocity.serve(db, "127.0.0.1:0") as server,
):
    db.create_collection("users", {"fields": {"age": "int"}})
    assert asyncio.run(client(*server.addresses)) == 36

velocity.delegate_ownership()
with velocity.open("data", share=True, timeout=60) as db:
    db["users"].update("ada", {"$inc": {"age": 1}})
    other = 'import velocity; velocity.open("data", share=True, timeout=60)["users"].update("ada", {"$inc": {"age": 1}})'
    subprocess.run([sys.executable, "-c", other], check=True)
with velocity.open("data", lock_timeout=60) as db:
    assert db["users"]["ada"]["age"] == 38
