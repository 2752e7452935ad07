"""Expired documents are invisible to every read, and their ids and unique keys can be reused."""

import time

import velocity

db = velocity.open()
sessions = db.create_collection("sessions")
sessions.create_index("token", unique=True)
sessions.put("s", {"token": "x"}, ttl=0.2)
sessions.put("kept", {"token": "y"}, ttl=3600)
assert sessions["s"].expires > sessions["s"].modified
left = sessions["kept"].expires - sessions["kept"].modified
assert abs(left.total_seconds() - 3600) < 1
expires = sessions["kept"].expires
sessions.update("kept", {"seen": 1})
assert sessions["kept"].expires == expires  # an update keeps it
sessions.put("kept", {"token": "y"})
assert sessions["kept"].expires is None  # a put resets it
while "s" in sessions:
    time.sleep(0.02)
assert sessions.get("s") is None and [doc.id for doc in sessions.scan()] == ["kept"]
assert sessions.count({"token": "x"}) == 0 and sessions.find_one({"token": "x"}) is None
assert sessions.insert("s", {"token": "x"}) == 1
db.close()
