"""Scans in the byte order of ids: by prefix and range, forwards and backwards."""

import velocity

db = velocity.open("scans", storage_mode="hybrid")
log = db.create_collection("log")
log.put_many((f"{day:02}/{n:02}", {"n": n}) for day in range(1, 11) for n in range(20))
log.put("é", {})
log.put("z", {})


def ids(*args, **named):
    return [doc.id for doc in log.scan(*args, **named)]


assert len(ids()) == 202 and ids()[-2:] == ["z", "é"]
assert ids("03/", limit=2) == ["03/00", "03/01"]
assert ids(start="03/18", end="04/01") == ["03/18", "03/19", "04/00"]
assert ids(prefix="03/", reverse=True, limit=1, consistency="local") == ["03/19"]
assert ids(None, "09/19", None, True, 2) == ["é", "z"]
assert len(list(log.scan(consistency="local"))) == 202
assert ids(limit=0) == [] and ids(prefix="nothing") == []
seen = []
for doc in log.scan(prefix="05/"):  # deleting visited documents is safe
    log.delete(doc.id)
    seen.append(doc["n"])
assert seen == list(range(20)) and ids("05/") == []
db.close()
