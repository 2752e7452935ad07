"""The loop of docs/getting-started/from-mongodb.md imports a whole dump with its indexes."""

from decimal import Decimal
from pathlib import Path

import pytest

import velocity
from support.manual import Block, blocks_of, read_page, run_console

bson = pytest.importorskip("bson")
json_util = pytest.importorskip("bson.json_util")

PAGE = "docs/getting-started/from-mongodb.md"


def dump(name, documents, **index):
    Path(f"dump/shop/{name}.bson").write_bytes(b"".join(map(bson.encode, documents)))
    indexes = [{"name": "_id_", "key": {"_id": 1}}, {"name": "dumped", **index}]
    metadata = json_util.dumps({"indexes": indexes}, json_options=json_util.CANONICAL_JSON_OPTIONS)
    Path(f"dump/shop/{name}.metadata.json").write_text(metadata)


@pytest.mark.slow
@pytest.mark.unsampled
def test_the_loop_imports_a_dump_twice(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("dump/shop").mkdir(parents=True)
    ada = bson.ObjectId()
    order = {"_id": 1, "user": ada, "total": bson.Decimal128("19.90")}
    dump("empty", [], key={"n": 1})
    dump("orders.new", [order], key={"user": 1, "total": -1})
    dump("users", [{"_id": ada, "name": "Ada"}], key={"name": 1}, unique=True)
    loop = blocks_of(read_page(PAGE))[1]
    Path("loop").write_text(loop.source)
    for outcome in ("is created", "exists"):
        session = "$ . ./loop\n" + f"...index 'dumped' of the dump {outcome}" * 3 + "...\n"
        run_console(PAGE, Block(loop.line, "console", session))
    with velocity.open("shop") as db:
        assert {
            name: (len(db[name]), list(index.fields), index.unique)
            for name in db.list_collections()
            for index in db[name].indexes
        } == {
            "empty": (0, ["n"], False),
            "orders.new": (1, ["user", "-total"], False),
            "users": (1, ["name"], True),
        }
        stored = db["orders.new"]["1"]
        assert (stored["total"], db["users"][stored["user"]]["name"]) == (Decimal("19.90"), "Ada")
