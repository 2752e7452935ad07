"""Counts the documents that MongoDB's shards examine for one database."""

import pymongo

from support.mongodb import TIMEOUT, shared_address

OBSERVER = "growth"  # the application name, which identifies the reads of the profile itself
PROFILE_BYTES = 1 << 30  # enough to keep every entry


class Profile:
    """Uses the profiler, because the servers' own counters include the work of other tests."""

    def __init__(self, database: str) -> None:
        options = {"timeoutMS": 1000 * TIMEOUT, "appname": OBSERVER}
        options["datetime_conversion"] = "DATETIME_AUTO"  # a pipeline may have a date before year 1
        with pymongo.MongoClient(shared_address(), **options) as router:
            shards = router.admin.command("listShards")["shards"]
        self.router_port = int(shared_address().rpartition(":")[2])
        hosts = [shard["host"].rpartition("/")[2].split(",") for shard in shards]
        self._shards = [pymongo.MongoClient(each, **options)[database] for each in hosts]
        self._seen, self._total = dict.fromkeys(self._shards, 0), 0
        for shard in self._shards:
            shard.create_collection("system.profile", capped=True, size=PROFILE_BYTES)
            shard.command("profile", 1, filter={"appName": {"$ne": OBSERVER}})

    def examined(self) -> int:
        """Return the running total. An index entry counts as its document."""
        fields = "docsExamined", "keysExamined"
        for shard in self._shards:
            for entry in shard["system.profile"].find(skip=self._seen[shard]):
                self._seen[shard] += 1
                if "$changeStream" not in str(entry):  # it reads the oplog of all databases
                    self._total += max(entry.get(name, 0) for name in fields)
        return self._total

    def close(self) -> None:
        for shard in self._shards:
            shard.command("profile", 0)
            shard.client.close()
