"""Load an embedded database, copy it to a sharded MongoDB, and run one program on both."""

import argparse
import signal
import sys
import tempfile
from typing import Any

from pymongo import MongoClient

import velocity
from examples.sharded.servers import Servers

CITIES = "Lagos", "Lima", "Oslo", "Pune"
JOBS = 10


def load(db: velocity.VelocityDB, count: int) -> None:
    orders = db.create_collection("orders", {"fields": {"city": "string", "total": "int"}})
    orders.create_index("city")
    orders.put_many(
        (f"order{n}", {"city": CITIES[n % len(CITIES)], "total": n % 97}) for n in range(count)
    )
    jobs = db.create_collection("jobs", shard=False)
    jobs.put_many((f"job{n}", {"state": "waiting", "priority": n}) for n in range(JOBS))


def move_five(tx: velocity.Transaction) -> None:
    tx.update("orders", "order1", {"$inc": {"total": 5}})
    tx.update("orders", "order2", {"$inc": {"total": -5}})


def program(db: velocity.VelocityDB) -> list[str]:
    """Claim a job, change two orders in a transaction, and sum up. Return the results."""
    job = db["jobs"].find_one_and_update(
        {"state": "waiting"}, {"$set": {"state": "running"}}, sort="-priority"
    )
    db.run_transaction(move_five)
    totals = db["orders"].aggregate(
        [{"$group": {"_id": "$city", "total": {"$sum": "$total"}}}, {"$sort": {"_id": 1}}]
    )
    order = db["orders"]["order1"]
    return [
        f"claimed {job.id if job else None}",
        f"{order.id} has the total {order['total']} in version {order.version}",
        "totals: " + ", ".join(f"{row['_id']} {row['total']:,}" for row in totals),
    ]


def documents_by_shard(url: str, collection: str) -> dict[str, int]:
    """Ask MongoDB itself where the documents of a collection are."""
    client: MongoClient[dict[str, Any]]
    with MongoClient(url) as client:
        database = client.get_default_database()
        [name] = database.list_collection_names(
            filter={"name": {"$regex": f"^velocity[.]{collection}[.][0-9a-f]+$"}}
        )
        shards = database[name].aggregate([{"$collStats": {"count": {}}}])
        return dict(sorted((shard["shard"], shard["count"]) for shard in shards))


def run(directory: str, url: str, count: int) -> int:
    with (
        velocity.open(directory) as embedded,
        velocity.connect(url, timeout=60) as sharded,
    ):
        print(f"Loading {count:,} orders and {JOBS} jobs into an embedded database.")
        load(embedded, count)
        print(f"Copying it to {url}.")
        velocity.copy(embedded, sharded, unsharded=["jobs"])
        results = {"embedded": program(embedded), "on MongoDB": program(sharded)}
    for where, lines in results.items():
        print(f"\nThe program, {where}:", *lines, sep="\n  ")
    print("\nDocuments by shard:")
    placement = {name: documents_by_shard(url, name) for name in ("orders", "jobs")}
    for name, shards in placement.items():
        print(f"  {name}: " + ", ".join(f"{n:,} on {shard}" for shard, n in shards.items()))
    if results["embedded"] != results["on MongoDB"]:
        sys.exit("FAILED: the results differ")
    if sum(map(bool, placement["orders"].values())) != 2:
        sys.exit("FAILED: the orders are not on both shards")
    print("\nThe results are equal, and the orders are on both shards.")
    return 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m examples.sharded", description=__doc__)
    parser.add_argument("--orders", type=int, default=20_000, help="number of orders, 100 or more")
    count = parser.parse_args().orders
    if count < 100:
        parser.error(f"--orders must be at least 100, got {count}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # stops the servers
    try:
        servers = Servers()
    except FileNotFoundError as error:
        sys.exit(str(error))
    with servers, tempfile.TemporaryDirectory() as directory:
        print("Starting MongoDB with a router and two shards.", flush=True)
        return run(directory, f"mongodb://{servers.sharded_cluster()}/shop", count)


if __name__ == "__main__":
    sys.exit(main())
