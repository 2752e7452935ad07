"""Consistency levels: writes use that of the collection, and reads may specify a weaker one."""

import velocity
from velocity import Consistency, ConsistencyError

db = velocity.open(default_consistency="eventual")
assert db.create_collection("usual").consistency is Consistency.EVENTUAL
accounts = db.create_collection(
    "accounts", None, consistency=Consistency.STRONG, if_not_exists=False
)
accounts.put("a", {"balance": 10}, consistency="strong")
for level in "local", "eventual", "quorum", "strong":
    assert accounts.get("a", consistency=level)["balance"] == 10
    assert len(accounts.find({}, consistency=level).documents) == 1
for wrong in (
    lambda: accounts.put("a", {}, consistency="local"),
    lambda: db["usual"].get("a", consistency="strong"),
    lambda: db.create_collection("accounts", consistency="local", if_not_exists=True),
    lambda: accounts.get("a", consistency="odd"),
):
    try:
        wrong()
    except ConsistencyError:
        continue
    raise AssertionError("a level that the collection does not have")
db.close()
