"""Write the initial seeds of each fuzz target, extracted from the files of a small database.

    python tests/fuzz/make_seeds.py

The seeds are generated once, and the corpus also holds the inputs that the fuzzer derived from
them. When a new kind of file or value needs seeds, run this again and keep the new ones.
"""

import struct
import sys
import tempfile
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path

import corpus_file

HERE = Path(__file__).resolve().parent
DOCUMENTS = [
    {},
    {"name": "Ada", "age": 36, "tags": ["a", "é", "\U0001f600"], "on": True, "none": None},
    {"ints": [0, -17, 127, -129, 2**15, 2**31, -(2**63)], "floats": [1.5, float("nan")]},
    {"bytes": b"\0\1" * 150, "text": "x" * 70, "wide": "é" * 140, "n" * 300: {"a": {"b": []}}},
    {
        "at": datetime(2024, 2, 29, 23, 59, 59, 999999, tzinfo=UTC),
        "there": datetime(1900, 1, 1, tzinfo=timezone(timedelta(hours=5, minutes=45))),
    },
    {f"k{n}": n for n in range(20)},
    {"a": [{"b": 1}, {"b": [2.5, {"a": "x"}]}, 7], "b": {"a": {"b": [None, True]}}, "age": 36.0},
]
TIMES = ["2024-02-29T23:59:59Z", "1900-01-01t00:00:00.25+05:45", "9999-12-31 23:59:59.999999-00:00"]
IDS = ["a", "é", "混", "\U0001f600", "i" * 64, "a\0b", "\u07ff\u0800\uffff\U00010000\U0010ffff"]


def fill(db):
    users = db.create_collection("users")
    for id, fields in zip(IDS, DOCUMENTS):
        users.put(id, fields)
    users.put("expires", {"n": 1}, ttl=50 * 365 * 86400.0)
    users.delete("a")
    users.put_many((f"b{n}", {"n": n}) for n in range(3))
    db.create_collection("empty", consistency="strong")


def cut_files(directory, when):
    """Add each file, and from the segments the names and one record per combination of flags."""
    from velocity._core.testing import storage

    corpus_file.add("manifest", when, (directory / "MANIFEST").read_bytes())
    for path in directory.glob("*.seg"):
        data = path.read_bytes()
        _, frames, end, _ = storage.walk_segment(data)
        corpus_file.add("segment", when, data[:end])
        for op in (op for frame in frames for op in frame["ops"]):
            payload = op["payload"]
            if op["kind"] == storage.OP_DEFINE:
                name, size = f"from{payload[0]}", len(payload).to_bytes(2, "little")
                corpus_file.add("names", name, size + payload)
            else:
                corpus_file.add("record", f"flags{payload[6]}", payload)


def seed_bitmap(directory):
    from velocity._core.testing import storage

    manifest = storage.manifest_load(directory)
    manifest["segments"][0].update(stride=48, bitmap=b"\x08\xff")
    corpus_file.add("manifest", "bitmap", storage.manifest_encode(manifest))


def encode_bodies():
    from velocity._core.codec import Codec

    codec = Codec()
    bodies = [codec.encode(fields) for fields in DOCUMENTS]
    count = len(codec.names()).to_bytes(1, "little")
    for number, body in enumerate(bodies):
        other = bodies[number - 1]
        corpus_file.add(
            "body", f"pair{number}", count + len(body).to_bytes(2, "little") + body + other
        )
        corpus_file.add("decode", f"document{number}", count + body)
    for number, id in enumerate(IDS):
        corpus_file.add("id", f"id{number}", id.encode())


def seed_edits():
    from velocity._core.codec import Codec

    codec = Codec()
    codec.encode({f"n{n}": 0 for n in range(8)})  # the names of documents.h
    body = codec.encode({"n0": {"n1": 1, "n2": "x" * 245}, "n3": [1, {"n4": 2.5}, [1]], "n5": "a"})
    updates = {
        "set": {"$set": {"n0.n1": {"n6": [1]}, "n3.5.new": 1}, "$unset": {"n0.n2": 1, "n3.0": 1}},
        "numbers": {"$inc": {"n0.n1": 2**40, "n6": 1}, "$mul": {"n3.1.n4": 2, "n7.n0": 0.5}},
        "order": {"$min": {"n3": [0]}, "$max": {"n0": {"n1": 2}}, "$currentDate": {"n5": True}},
        "push": {"$push": {"n3": {"$each": [1, 2], "$position": 1, "$slice": -3}, "n6": 1}},
        "sets": {"$addToSet": {"n3": {"$each": [1.0, {"n4": 2}]}}, "$setOnInsert": {"n0": 1}},
        "pull": {"$pull": {"n3.2": 1}, "$pullAll": {"n6": [1]}, "$pop": {"n7": 1}},
        "pop": {"$pop": {"n3": -1}},
        "bit": {"$bit": {"n0.n1": {"and": -2, "or": 2**40}, "n3.0": {"xor": 5}, "n6": {"or": 1}}},
        "rename": {"$rename": {"n0.n2": "n7.new", "n5": "n0.n1", "n6": "n1"}},
        "declined": {"$inc": {"n5.n0": 1}},
    }
    head = b"\x08" + len(body).to_bytes(2, "little") + body
    for name, update in updates.items():
        corpus_file.add("edit", name, head + codec.encode_edits(update))
    corpus_file.add("edit", "invalid", head + body)


def seed_queries():
    """Add calls on the collection of wire.py's `query_call`."""
    from velocity.py.wire.values import encoded

    rest = {"b": {"$not": {"$in": [None, "é"]}, "$exists": True}, "$nor": [{"c.0": b"x"}]}
    update = {"$inc": {"a": 1}, "$push": {"b": {"$each": [{"c": 2.5}], "$slice": 3}}}
    calls = {
        "find": ("find", [{"a": {"$gt": 0, "$lte": 2.5}}, "-a", 2, 1, ["a"]], {"timeout": 3600}),
        "find_one": ("find_one", [{"a": 1, **rest}], {"sort": ("a", "b"), "consistency": None}),
        "count": ("count", [], {"filter": {"$or": [{"a": 1}, {"a": {"$in": [2, 3]}}]}}),
        "merge": ("find_one_and_update", [{"a": 1}, {"$set": {"c": [{"d": 1}]}}, None, True], {}),
        "edit": ("find_one_and_update", [{"a": 2}, update], {"return_new": False}),
        "delete": ("find_one_and_delete", [{"a": {"$gte": 3}}, "a"], {}),
        "declined": ("find", [{"a": float("nan")}], {}),
    }
    for name, (method, args, kwargs) in calls.items():
        call = {"method": method, "collection": ["users", 1], "kwargs": kwargs, "args": args}
        corpus_file.add("query_call", name, encoded(call))


def seed_transactions():
    """Add calls on the collection of wire.py's `transaction`."""
    from velocity.py.wire.values import encoded

    users, fields = ["users", 1], {"n0": [1.5, {"new": "é"}], "n1": "x" * 300}
    ops = [
        ["unchanged", users, None, None, None, 2**60],
        ["check", users, "a", None, None, 0],
        ["rewrite", users, "é", fields, 0.5, None],
        ["delete", users, "a", None, None, None],
    ]
    calls = {
        "commit": {"method": "_apply", "unmet": True, "args": [ops]},
        "validate": {"method": "_fitted", "collection": users, "args": ["put", "a", fields, 60]},
        "count": {"method": "change_count", "collection": users, "args": []},
        "declined": {"method": "_apply", "args": [[]]},
    }
    for name, call in calls.items():
        corpus_file.add("transaction", name, encoded(call))


def seed_queues():
    """Add calls on the queue of wire.py's `queue`."""
    from velocity.py.wire.values import encoded

    fields = {"topic": "é", "priority": -1, "body": [1.5, {"new": "x" * 300}]}
    calls = {
        "put": [[["b", fields], ["é", fields]], 10**9, 0, 10**10],
        "take": [["default"], 2, -1, -1, 2**62, False, "host:1", True],
        "apply": [1, [["a", 7, {"error": fields}], ["é", 7, None]], -1, 10**9],
        "apply-renewals": [6, [["a", 7, 10**9], ["é", 7, 1]], 0, 0],
        "apply-unclaim": [7, [["a", 7, None]], 0, 0],
        "wait": [[], 10**9],
        "time": [],
    }
    for name, args in calls.items():
        call = {"method": "_queue_" + name.split("-")[0], "collection": ["jobs", 1], "args": args}
        corpus_file.add("queue", name, encoded(call))


def seed_readers():
    """Add seeds of two documents each. documents.h describes the encoding of paths, and each target
    describes the bytes before them."""
    from velocity._core.codec import Codec

    codec = Codec()
    bodies = [codec.encode(fields) for fields in DOCUMENTS]
    count = bytes([len(codec.names())])
    for at, (fields, body) in enumerate(zip(DOCUMENTS, bodies)):
        pair = b"".join(len(b).to_bytes(2, "little") + b for b in (body, bodies[at - 1]))
        number = {name: bytes([codec.number(name) - 1]) for name in codec.names()}
        paths = [b"\0" + number[name] for name in fields if name in number][:3] or [b"\0\x3f"]
        paths += [b"\1" + number["a"] + number["b"], b"\2" + number["a"] + b"\x81" + number["b"]]
        conditions = [bytes([op]) + paths[op % len(paths)] + bytes([op, 1]) for op in range(2, 16)]
        joined = b"\0" + bytes([2]) + conditions[3] + b"\x81" + bytes([2]) + conditions[4]
        one, two, three = paths[0], b"".join(paths[:2]), b"".join(paths[-3:])
        corpus_file.add("path", f"document{at}", count + paths[at % len(paths)] + pair + b"a.0.b")
        corpus_file.add("order", f"pair{at}", count + pair)
        for n, condition in enumerate([*conditions, joined, b"".join(conditions[3:9])]):
            if n % len(DOCUMENTS) == at or n > 13:
                corpus_file.add("filter", f"pair{at}with{n}", count + pair + condition)
        for name in ("keys", "columns", "sort"):
            corpus_file.add(name, f"one{at}", count + b"\x00" + one + pair)
            corpus_file.add(name, f"three{at}", count + b"\xaa" + three + pair)
        corpus_file.add("group", f"one{at}", count + b"\x09" + one + b"\3" + one + pair)
        corpus_file.add(
            "group", f"two{at}", count + b"\x16" + two + b"\1" + one + b"\4" + one + pair
        )
        types = b"".join(number[name] + bytes([n | 16]) for n, name in enumerate(number))
        corpus_file.add("schema", f"pair{at}", count + b"\x04" + types[:8] + pair)
        corpus_file.add("schema", f"filled{at}", count + b"\x8c" + types[:8] + pair)
    for at, text in enumerate(TIMES):
        corpus_file.add("rfc3339", f"time{at}", text.encode())


def seed_programs():
    """Add a program for each kind of step, with two documents whose names are n0, n1, ..."""
    from velocity._core.codec import Codec
    from velocity.py.language.expr_conditions import Condition
    from velocity.py.language.native.program import Op, Program, encoded_value

    codec, now = Codec(), DOCUMENTS[4]["there"]
    first = {"n0": "a", "n1": 2**62, "n2": now, "n3": [{"n0": 1}, {"n0": [2.5]}, 7]}
    bodies = [codec.encode(first), codec.encode({"n0": ["a", None], "n1": 0.5, "n3": {"n0": "é"}})]
    head = b"\4" + b"".join(len(body).to_bytes(2, "little") + body for body in bodies)
    expressions = {
        "numbers": {"$divide": [{"$add": ["$n1", {"$multiply": ["$n1", -1]}]}, {"$floor": "$n1"}]},
        "times": [{"$isoWeek": {"$add": ["$n2", 5]}}, {"$subtract": ["$n2", "$n2"]}],
        "bins": [{"$dateTrunc": {"date": "$n2", "unit": unit}} for unit in ("week", "year")],
        "lists": {"a": {"$in": ["$n0", ["a", 1]]}, "b": {"$max": "$n3.n0"}, "c": {"$last": [[1]]}},
        "logic": {"$cond": [{"$gt": ["$n0", "$n3"]}, {"$size": "$n0"}, {"$ifNull": ["$n2", 1]}]},
    }
    for name, spec in expressions.items():
        corpus_file.add("program", name, head + Condition(spec).code())
    program = Program()
    joined = program.add(Op.LOOKUP, program.add(Op.LOAD, data=b"n0"))
    item, position = program.add(Op.UNWIND, joined, first=1), program.add(Op.POSITION)
    program.add(Op.KEEP, program.add(Op.MATCH, item))
    code = program.code([program.add(Op.ID), position, program.add(Op.FIELD, item, data=b"n3.n0")])
    corpus_file.add("program", "stages", head + code)
    corpus_file.add("program", "truncated", head + code[:-1])
    for mode in range(3):  # each select_mode
        program, tree = Program(), encoded_value({"n0": {"n1": True}, "n2": True})
        selected = program.add(Op.SELECT, program.add(Op.LOAD, data=b"n3"), first=mode, data=tree)
        corpus_file.add("program", f"select-{mode}", head + program.code([selected]))
    program = Program()
    old, values = program.add(Op.LOAD, data=b"n3"), [b"n1", b"absent"]
    outputs = [
        program.add(Op.PUT, old, program.add(Op.LOAD, data=value), data=path)
        for path, value in zip([b"n0.new", b"n0"], values)
    ]
    corpus_file.add("program", "put", head + program.code(outputs))


def seed_native_types():
    """Add documents with decimals, dates and naive datetimes, and the values that are near them."""
    from velocity._core.codec import Codec
    from velocity.py.language.expr_conditions import Condition

    price, wide, day = Decimal("19.99"), Decimal("-9223372036854775807.5"), date(2026, 3, 1)
    tiny, huge = Decimal("1E-128"), Decimal("9" * 34 + "E+127")
    rows = (
        [price, day, datetime(1926, 3, 1, 8), wide, [tiny, {"n0": huge}, price], Decimal("2.00")],
        [19.99, "2026-03-01", "1926-03-01T08:00:00.5", -(2**63), [1e-128, 1e161], "-2.50e1"],
    )
    codec = Codec()
    a, b = (codec.encode({f"n{n}": value for n, value in enumerate(row)}) for row in rows)
    first, second = (len(body).to_bytes(2, "little") + body for body in (a, b))
    update = {"$inc": {"n0": wide, "n5": 1}, "$max": {"n2": day}, "$pull": {"n4": price}}
    total = {"$subtract": [{"$multiply": ["$n0", "$n5"]}, {"$avg": ["$n3", "$n0", 1]}]}
    expression = [total, {"$dateTrunc": {"date": "$n1", "unit": "week"}}, {"$year": "$n2"}]
    inputs = {
        "body": first + b,
        "decode": a,
        "edit": first + codec.encode_edits(update),
        "order": first + second,
        "filter": first + second + b"".join(bytes([op, 0, op % 6, op, 1]) for op in range(5, 12)),
        "group": b"\x11\0\3\1\0\0\2\0\5" + first + first,
        "schema": bytes([5, 0, 32, 1, 33, 2, 34, 3, 32, 5, 32]) + first + second,
        "program": first + second + Condition(expression).code(),
        **dict.fromkeys(("keys", "columns", "sort"), b"\x16\0\0\0\1\0\4" + first + second),
    }
    for target, data in inputs.items():
        corpus_file.add(target, "native", b"\6" + data)


def seed_backup(db, name, directory):
    path = Path(directory) / name
    db.backup(path)
    corpus_file.add("backup", name, path.read_bytes())


def frames_of(*messages):
    """Encode (request, kind, payloads) messages, with one frame per payload."""
    return b"".join(
        struct.pack("<IIBBH", len(payload) + 8, request, kind, n < len(payloads) - 1, 0) + payload
        for request, kind, payloads in messages
        for n, payload in enumerate(payloads)
    )


def seed_wire():
    """Add requests, replies and frames for a collection with the number 1 and two field names."""
    import velocity
    from velocity._core.engine import FastPathHandler, RemoteNames

    with velocity.open() as db:
        db.create_collection("users").put_many(
            [("a", {"n": 1, "s": "x"}), ("b", {"n": {"s": [1]}})]
        )
        names, answers = RemoteNames("users", 1), FastPathHandler(db._backend.engine)
        names.get("a").answer(answers.answer(16, names.get("a").payload))
        calls = {
            "get": names.get("a"),
            "get_many": names.get_many(["a", "none", "b"]),
            "put": names.put("c", {"s": "é", "n": [None, 1.5]}, ttl=10**9),
            "names": names.put("c", {"one": 1, "two": {"three": {}}}),
            "swap": names.compare_and_swap("a", {"n": 1}, {"n": 2}, 1),
            "delete_many": names.delete_many(["c", "none"]),
        }
        for name, call in calls.items():
            corpus_file.add("fast_path", name, bytes([call.kind % 2, 2]) + call.payload)
            corpus_file.add(
                "mailbox", name, struct.pack("<BI", call.kind, len(call.payload)) + call.payload
            )
            answer = answers.answer(call.kind, call.payload)
            corpus_file.add(
                "fast_path",
                f"answer-{name}",
                bytes([128 + (3 if name == "get_many" else 1), 2]) + answer,
            )
            corpus_file.add(
                "frames", name, b"\7" + frames_of((1, call.kind, [call.payload]), (2, 6, [b""]))
            )
    corpus_file.add(
        "frames", "pieces", b"\3" + frames_of((1, 4, [b"one", b"", b"two"]), (1, 4, [b"three"]))
    )
    corpus_file.add(
        "frames",
        "mixed",
        b"\3" + frames_of((1, 4, [b"one", b"two"]))[:15] + frames_of((2, 4, [b""])),
    )
    corpus_file.add("frames", "length", b"\1" + bytes(12))
    corpus_file.add("mailbox", "kind", struct.pack("<BI", 4, 3) + b"abc")
    corpus_file.add("mailbox", "size", struct.pack("<BI", 16, 0xFFFFFFFF) + b"abc")


def seed_calls():
    """Add calls for a collection "c" with the number 2 and the field names n0 and n1."""
    from velocity.py.wire.values import encoded

    nested = {"n0": [1.5, "é", {"n1": None}], "n1": {"n0": "x" * 300}}
    for method, fields in {"put": nested, "update": {"n1": 2}, "replace": {"new": 1}}.items():
        call = encoded({"method": method, "collection": ["c", 2], "args": ["a", fields]})
        corpus_file.add("call", method, call)
    corpus_file.add("call", "cut-off", call[:-1])


def seed_sent():
    from velocity.py.wire.values import encode_value

    for name, fields in {"put": {"n0": [1.5, "é"]}, "delete": None, "no-fields": 3}.items():
        corpus_file.add(
            "write_codec", name, encode_value(["é", 1 << 60, "n2", 3, 1 << 59, 0, fields])
        )


def seed_runs(directory):
    """Add the run manifest of a database, and a run with two leaves."""

    def page(level, *entries):
        body = b"".join(entries)
        rest = struct.pack("<III", level, len(entries), 16 + len(body)) + body
        return struct.pack("<H", len(rest)) + rest

    leaves = page(0, b"\0\4ab", b"\1\3c", b"\2\2d") + page(0, b"\0\2m", b"\1\2n")
    root = page(1, b"\0\0" + struct.pack("<Iq", 1, 1), b"\0\2m" + struct.pack("<Iq", 2, 2))
    corpus_file.add("run", "tree", b"\0\1a" + leaves + root)
    for name, word in ("filter", b"\xff"), ("wrong-filter", b"\0"):
        corpus_file.add(
            "run", name, b"\0\1a" + leaves + root + struct.pack("<HI", 4092, 0xFFFF) + word * 4088
        )
    corpus_file.add("run", "no-child", b"\0\1a" + root.replace(b"m\2", b"m\7"))
    corpus_file.add("run", "list", b"\1" + (directory / "RUNS").read_bytes()[:-8])


def main():
    sys.path[:0] = [str(HERE.parent.parent)]
    import velocity

    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory) / "data"
        with velocity.open(path, storage_mode="persistent") as db:
            fill(db)
            seed_backup(db, "filled", directory)
        cut_files(path, "filled")
        with velocity.open(path, storage_mode="persistent") as db:
            for n in range(300):
                db["users"].put("versions", {"n": n})
            db["users"].delete_many([f"b{n}" for n in range(3)])
            db.compact()
            seed_backup(db, "compacted", directory)
        cut_files(path, "compacted")
        seed_bitmap(path)
        seed_runs(path)
    encode_bodies()
    seed_edits()
    seed_queries()
    seed_transactions()
    seed_queues()
    seed_readers()
    seed_programs()
    seed_native_types()
    seed_wire()
    seed_calls()
    seed_sent()


if __name__ == "__main__":
    main()
