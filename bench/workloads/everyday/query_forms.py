"""Compare every form of query that the manual shows with its SQLite equivalent.

    python -m bench.workloads.everyday.query_forms [--rounds N] [--count N] [--only TEXT]

Both return each result as a dict. SQLite's JSON columns are not parsed, and its times are integers.
"""

import random
import re
from collections.abc import Callable
from contextlib import closing
from typing import Any

import velocity
from bench.harness.data import SEED
from bench.peers.sqlite import connect
from bench.workloads.everyday.forms import CALLS, Forms, id_of, run, time_of

LONG = 3  # calls of a form that reads many documents
TAGGED = "id IN (SELECT id FROM tags WHERE tag = ?)"
ZIP, CITY = "json_extract(address, '$.zip')", "json_extract(address, '$.city')"
ITEM = "EXISTS (SELECT 1 FROM json_each(items) WHERE {})"
SKU, QTY = "json_extract(value, '$.sku')", "json_extract(value, '$.qty')"

Values = Callable[[int], tuple[Any, ...]]
Form = tuple[Callable[..., dict[str, Any]], str, Values]  # a filter and a WHERE of the same values


def same(n: int) -> tuple[int]:
    return (n,)


def user(n: int) -> tuple[str]:
    return (f"u{n}",)


def span(n: int) -> tuple[int, int]:
    return n, n + 10


def none(_n: int) -> tuple[()]:
    return ()


def marks(count: int) -> str:
    return ", ".join("?" * count)


INDEXED: dict[str, Form] = {
    "equality": (lambda u: {"user": u}, "user = ?", user),
    "no match": (lambda n: {"n": ~n}, "n = ~?", same),
    "range": (lambda a, b: {"n": {"$gte": a, "$lt": b}}, "n >= ? AND n < ?", span),
    "datetime range": (
        lambda a, b: {"at": {"$gte": time_of(a), "$lt": time_of(b)}},
        "at >= ? AND at < ?",
        span,
    ),
    "`$and`": (
        lambda a, b: {"$and": [{"n": {"$gte": a}}, {"n": {"$lt": b}}]},
        "n >= ? AND n < ?",
        span,
    ),
    "`$in` of 3": (lambda *ns: {"n": {"$in": ns}}, "n IN (?, ?, ?)", lambda n: (n + 7, n, n + 9)),
    "`$in` of 300": (
        lambda *ns: {"n": {"$in": ns}},
        f"n IN ({marks(300)})",
        lambda n: tuple(range(n, n + 900, 3)),
    ),
    "`$or`": (
        lambda u, n: {"$or": [{"user": u}, {"n": n}]},
        "user = ? OR n = ?",
        lambda n: (f"u{n}", n + 1),
    ),
    "`$ne`": (
        lambda u, s: {"user": u, "state": {"$ne": s}},
        "user = ? AND state != ?",
        lambda n: (f"u{n}", "done"),
    ),
    "`$nin`": (
        lambda u, *ns: {"user": u, "n": {"$nin": ns}},
        "user = ? AND n NOT IN (?, ?)",
        lambda n: (f"u{n}", n, n + 1),
    ),
    "`$not`": (
        lambda u, n: {"user": u, "spent": {"$not": {"$gt": n}}},
        "user = ? AND NOT spent > ?",
        lambda n: (f"u{n}", n),
    ),
    "`None`": (lambda u: {"user": u, "ticket": None}, "user = ? AND ticket IS NULL", user),
    "`$mod`": (lambda u: {"user": u, "n": {"$mod": [3, 1]}}, "user = ? AND n % 3 = 1", user),
    "`$expr`": (
        lambda u: {"user": u, "$expr": {"$lt": ["$spent", "$budget"]}},
        "user = ? AND spent < budget",
        user,
    ),
    "`$expr` with a value": (
        lambda u, n: {"user": u, "$expr": {"$lt": [{"$add": ["$spent", "$priority"]}, n]}},
        "user = ? AND spent + priority < ?",
        lambda n: (f"u{n}", n),
    ),
    "`$comment`": (lambda u: {"user": u, "$comment": "report"}, "user = ?", user),
    "`$regex` prefix": (
        lambda p: {"email": {"$regex": f"^{p[:-1]}"}},
        "email GLOB ?",
        lambda n: (f"e{n}@*",),
    ),
    "`$regex` prefix and more": (
        lambda p: {"email": {"$regex": f"^{p[:-4]}.*org$"}},
        "email GLOB ?",
        lambda n: (f"e{n}@*org",),
    ),
    "compiled pattern": (
        lambda p: {"email": re.compile(f"^{p[:-1]}")},
        "email GLOB ?",
        lambda n: (f"e{n}@*",),
    ),
    "nested path": (lambda n: {"address.zip": n}, f"{ZIP} = ?", same),
    "list element": (lambda t: {"tags": t}, TAGGED, lambda n: (f"t{n}",)),
    "list `$in`": (
        lambda *ts: {"tags": {"$in": ts}},
        "id IN (SELECT id FROM tags WHERE tag IN (?, ?))",
        lambda n: (f"t{n}", f"t{n + 1}"),
    ),
    "`$all`": (
        lambda *ts: {"tags": {"$all": ts}},
        f"{TAGGED} AND EXISTS (SELECT 1 FROM tags WHERE tag = ? AND tags.id = jobs.id)",
        lambda n: (f"t{n}", f"kind{n % 4}"),
    ),
    "`$elemMatch` on values": (
        lambda t: {"tags": {"$elemMatch": {"$gte": t, "$lte": t}}},
        "id IN (SELECT id FROM tags WHERE tag >= ?1 AND tag <= ?1)",
        lambda n: (f"t{n}",),
    ),
    "partial index": (lambda n: {"ticket": n}, "ticket = ?", lambda n: (10 * n,)),
    "compound index": (
        lambda p, a, b: {"state": "done", "priority": p, "n": {"$gte": a, "$lt": b}},
        "state = 'done' AND priority = ? AND n >= ? AND n < ?",
        lambda n: (n % 7, n, n + 200),
    ),
    "`_id` and a condition": (
        lambda id, p: {"_id": id, "priority": p},
        "id = ? AND priority = ?",
        lambda n: (id_of(n), n % 7),
    ),
    "`_id` `$in`": (
        lambda *ids: {"_id": {"$in": ids}},
        "id IN (?, ?, ?)",
        lambda n: (id_of(n), id_of(n + 7), id_of(n + 9)),
    ),
    "`_id` range": (
        lambda a, b: {"_id": {"$gte": a, "$lt": b}},
        "id >= ? AND id < ?",
        lambda n: (id_of(n), id_of(n + 10)),
    ),
    "`_id` prefix": (
        lambda p: {"_id": {"$regex": f"^{p[:-1]}"}},
        "id GLOB ?",
        lambda n: (f"{id_of(n)[:-1]}*",),
    ),
    "`_id` in `$or`": (
        lambda id, u: {"$or": [{"_id": id}, {"user": u}]},
        "id = ? OR user = ?",
        lambda n: (id_of(n + 1), f"u{n}"),
    ),
}
SCANNED: dict[str, Form] = {
    "equality": (lambda n: {"spent": n}, "spent = ?", lambda n: (n % 1000,)),
    "`$nor`": (
        lambda: {"$nor": [{"spent": {"$gt": 1}}, {"state": "done"}]},
        "NOT (spent > 1 OR state = 'done')",
        none,
    ),
    "`$exists`": (
        lambda: {"ticket": {"$exists": False}, "spent": 7},
        "ticket IS NULL AND spent = 7",
        none,
    ),
    "`$type`": (lambda: {"spent": {"$type": "string"}}, "typeof(spent) = 'text'", none),
    "`$bitsAllSet`": (lambda: {"spent": {"$bitsAllSet": 511}}, "spent & 511 = 511", none),
    "`$size`": (lambda: {"tags": {"$size": 3}}, "json_array_length(tags) = 3", none),
    "`$regex`": (lambda: {"email": {"$regex": "777@"}}, "email GLOB '*777@*'", none),
    "`$regex` with `$options`": (
        lambda: {"email": {"$regex": "777@EX", "$options": "i"}},
        "email LIKE '%777@EX%'",
        none,
    ),
    "`_id` `$regex`": (lambda: {"_id": {"$regex": "777$"}}, "id GLOB '*777'", none),
    "nested path": (lambda: {"address.city": "city7"}, f"{CITY} = 'city7'", none),
    "list position": (lambda: {"tags.0": "t7"}, "json_extract(tags, '$[0]') = 't7'", none),
    "entire list": (lambda: {"tags": ["t7", "kind3"]}, """tags = '["t7", "kind3"]'""", none),
    "path through a list": (lambda: {"items.sku": 7}, ITEM.format(f"{SKU} = 7"), none),
    "`$elemMatch`": (
        lambda: {"items": {"$elemMatch": {"sku": 7, "qty": {"$gt": 1}}}},
        ITEM.format(f"{SKU} = 7 AND {QTY} > 1"),
        none,
    ),
    "`$expr`": (lambda: {"$expr": {"$gt": ["$spent", "$budget"]}}, "spent > budget", none),
    "`$jsonSchema`": (
        lambda: {
            "$jsonSchema": {"required": ["ticket"], "properties": {"spent": {"minimum": 990}}}
        },
        "ticket IS NOT NULL AND spent >= 990",
        none,
    ),
}
COUNTED: dict[str, Form] = {
    "wide range": (lambda n: {"n": {"$gt": n}}, "n > ?", same),
    "wide `_id` range": (lambda id: {"_id": {"$gt": id}}, "id > ?", lambda n: (id_of(n),)),
    "wide prefix": (lambda: {"email": {"$regex": "^e1"}}, "email GLOB 'e1*'", none),
    "partial index": (lambda: {"ticket": {"$exists": True}}, "ticket IS NOT NULL", none),
    "`$ne` on an index": (lambda: {"state": {"$ne": "done"}}, "state != 'done'", none),
    "frequent list element": (lambda t: {"tags": t}, TAGGED, lambda n: ("kind1",)),
}
WAITING: Form = (lambda: {"state": "waiting"}, "state = 'waiting'", none)
ALL: Form = (dict, "1", none)


def keyset(path: str, values: Values) -> Form:
    return (
        lambda value, id: {"$or": [{path: {"$gt": value}}, {path: value, "_id": {"$gt": id}}]},
        f"({path}, id) > (?, ?)",
        values,
    )


PAGES: dict[str, tuple[Form, list[str], int]] = {  # the filter, the sort and the offset
    "by an index": (ALL, ["n"], 0),
    "descending": (ALL, ["-at"], 0),
    "at offset 1,000": (ALL, ["n"], 1000),
    "by `_id`": (ALL, ["_id"], 0),
    "by `_id` at offset 1,000": (ALL, ["-_id"], 1000),
    "after an id": ((lambda id: {"_id": {"$gt": id}}, "id > ?", lambda n: (id_of(n),)), ["_id"], 0),
    "of a frequent value by `_id`": (WAITING, ["_id"], 0),
    "with few ties": (ALL, ["user", "_id"], 0),
    "with few ties, descending": (ALL, ["-user", "-_id"], 0),
    "with few ties at offset 1,000": (ALL, ["user", "_id"], 1000),
    "with few ties, keyset": (keyset("user", lambda n: (f"u{n}", id_of(n))), ["user", "_id"], 0),
    "with many ties": (ALL, ["state", "_id"], 0),
    "with many ties, keyset": (keyset("state", lambda n: ("done", id_of(n))), ["state", "_id"], 0),
    "by a compound index": (WAITING, ["-priority", "n"], 0),
    "by merged ranges": (
        (lambda: {"state": {"$in": ["waiting", "done"]}}, "state IN ('waiting', 'done')", none),
        ["-priority", "n"],
        0,
    ),
    "of a rare value by another index": (INDEXED["equality"], ["-at"], 0),
    "of a frequent value by another index": (WAITING, ["-at"], 0),
    "of a list element": (INDEXED["list element"], ["-n"], 0),
    "without an index": (ALL, ["spent", "n"], 0),
}


def numbers(rows: list[dict[str, Any]]) -> list[int]:
    return [row["n"] for row in rows]


def number_set(rows: list[dict[str, Any]]) -> list[int]:
    return sorted(numbers(rows))


def compare_finds(forms: Forms, title: str, form: Form, calls: int, **options: Any) -> None:
    filter_of, where, values = form
    columns = ", ".join(options.get("fields", "*"))
    statement, find = f"SELECT {columns} FROM jobs WHERE {where}", forms.jobs.find
    forms.compare(
        title,
        lambda n: [each.to_dict() for each in find(filter_of(*values(n)), **options)],
        lambda n: forms.select(statement, values(n)),
        number_set,
        calls,
    )


def compare_counts(forms: Forms, title: str, form: Form, calls: int) -> None:
    filter_of, where, values = form
    statement, count = f"SELECT count(*) FROM jobs WHERE {where}", forms.jobs.count
    forms.compare(
        title,
        lambda n: count(filter_of(*values(n))),
        lambda n: forms.sql.execute(statement, values(n)).fetchone()[0],
        calls=calls,
    )


def compare_pages(forms: Forms, title: str, form: Form, sort: list[str], offset: int) -> None:
    filter_of, where, values = form
    order = ", ".join(f"{path.lstrip('-_')} {'DESC' if path[0] == '-' else ''}" for path in sort)
    statement = f"SELECT * FROM jobs WHERE {where} ORDER BY {order} LIMIT 10 OFFSET {offset}"
    find = forms.jobs.find
    forms.compare(
        title,
        lambda n: [
            each.to_dict()
            for each in find(filter_of(*values(n)), sort=sort, limit=10, offset=offset)
        ],
        lambda n: forms.select(statement, values(n)),
        numbers,
        CALLS // 10,
    )


def compare_other_calls(forms: Forms) -> None:
    jobs, select, by_user = forms.jobs, forms.select, INDEXED["equality"]
    of_user = "SELECT * FROM jobs WHERE user = ?"
    compare_finds(forms, "`find` with `fields`", by_user, CALLS, fields=["n", "email"])
    compare_finds(forms, "`find` with `timeout`", by_user, CALLS, timeout=60)
    compare_finds(forms, "`find` of a third", WAITING, 1)
    forms.compare(
        "`find` with a limit only",
        lambda n: [each.to_dict() for each in jobs.find(limit=10)],
        lambda n: select("SELECT * FROM jobs LIMIT 10"),
        len,
    )
    forms.compare(
        "`find` with `$slice`",
        lambda n: [
            each.to_dict() for each in jobs.find({"user": f"u{n}"}, fields={"tags": {"$slice": 1}})
        ],
        lambda n: select(of_user.replace("*", "*, json_extract(tags, '$[0]')"), user(n)),
        number_set,
    )
    forms.compare(
        "`find` and `total`",
        lambda n: jobs.find({"n": {"$gt": n}}, limit=10).total,
        lambda n: (
            select("SELECT * FROM jobs WHERE n > ? LIMIT 10", (n,)),
            forms.sql.execute("SELECT count(*) FROM jobs WHERE n > ?", (n,)).fetchone()[0],
        )[1],
        calls=LONG,
    )
    forms.compare(
        "`find_one`",
        lambda n: [jobs.find_one({"email": f"e{n}@example.org"}).to_dict()],
        lambda n: select("SELECT * FROM jobs WHERE email = ? LIMIT 1", (f"e{n}@example.org",)),
        numbers,
    )
    forms.compare(
        "`find_one` with a sort",
        lambda n: [jobs.find_one({"user": f"u{n}"}, sort=[("at", -1)]).to_dict()],
        lambda n: select(f"{of_user} ORDER BY at DESC LIMIT 1", user(n)),
        numbers,
    )
    forms.compare(
        "`cursor` of ten",
        lambda n: [each.to_dict() for each in jobs.cursor({"user": f"u{n}"})],
        lambda n: select(of_user, user(n)),
        number_set,
    )
    for title, sort in {"index": "n", "index and `_id`": "n, _id", "no index": "spent, n"}.items():
        forms.compare(
            f"`cursor` of 2,000, sorted by {title}",
            lambda n, sort=sort: [
                each.to_dict() for each in jobs.cursor({"n": {"$lt": 2000}}, sort=sort.split(", "))
            ],
            lambda n, sort=sort: select(
                f"SELECT * FROM jobs WHERE n < 2000 ORDER BY {sort.replace('_', '')}"
            ),
            numbers,
            1,
        )
    forms.compare(
        "`cursor` without an index",
        lambda n: [each.to_dict() for each in jobs.cursor({"spent": {"$lt": 50}})],
        lambda n: select("SELECT * FROM jobs WHERE spent < 50"),
        number_set,
        1,
    )


def compare_transactions(forms: Forms) -> None:
    def ours(n: int) -> list[dict[str, Any]]:
        with forms.db.transaction() as tx:
            return [each.to_dict() for each in tx.find("jobs", {"user": f"u{n}"})]

    def sqlite(n: int) -> list[dict[str, Any]]:
        forms.sql.execute("BEGIN")
        rows = forms.select("SELECT * FROM jobs WHERE user = ?", user(n))
        forms.sql.execute("COMMIT")
        return rows

    forms.compare("`find` in a transaction", ours, sqlite, number_set)


def compare_imports(forms: Forms) -> None:
    """One transaction looks up each row by a unique field, and inserts it if it is missing."""
    skus = random.Random(SEED).sample(range(10**9), forms.count * 3 // 2)

    def ours(_n: int) -> int:
        with velocity.open() as db:
            db.create_collection("products").create_index("sku", unique=True)
            with db.transaction() as tx:
                for sku in skus:
                    if tx.find_one("products", {"sku": sku}) is None:
                        tx.add("products", {"sku": sku, "stock": 1})
            return len(db["products"])

    def sqlite(_n: int) -> int:
        with closing(connect(":memory:")) as connection:
            execute = connection.cursor().execute
            execute("CREATE TABLE products (id INTEGER PRIMARY KEY, sku INTEGER UNIQUE, stock)")
            execute("BEGIN")
            for sku in skus:
                if execute("SELECT * FROM products WHERE sku = ?", (sku,)).fetchone() is None:
                    execute("INSERT INTO products (sku, stock) VALUES (?, ?)", (sku, 1))
            execute("COMMIT")
            return execute("SELECT count(*) FROM products").fetchone()[0]

    forms.compare(f"Find-or-insert of {len(skus):,} rows in a transaction", ours, sqlite, calls=1)


def measure(forms: Forms) -> None:
    for title, form in INDEXED.items():
        calls = LONG if "300" in title else CALLS
        compare_finds(forms, f"`find` by index: {title}", form, calls)
        compare_counts(forms, f"`count` by index: {title}", form, calls)
    for title, form in SCANNED.items():
        compare_finds(forms, f"`find` by scan: {title}", form, 1)
        compare_counts(forms, f"`count` by scan: {title}", form, 1)
    for title, form in COUNTED.items():
        compare_counts(forms, f"`count`: {title}", form, LONG)
    for title, page in PAGES.items():
        compare_pages(forms, f"Page {title}", *page)
    compare_other_calls(forms)
    compare_transactions(forms)
    compare_imports(forms)


def main(arguments: list[str] | None = None) -> None:
    run(__spec__, __doc__, measure, arguments)


if __name__ == "__main__":
    main()
