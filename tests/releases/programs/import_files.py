"""import_file and export_file, with the options for amounts, dates and ids."""

import contextlib
import sqlite3
import zipfile
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path

import velocity

Path("bank.csv").write_text(
    'Statement\nAccount,No,Date,$ Amount\nA,1,3/15/26,"$1,800.00"\nA,2,3/16/26,($12.50)\nEnd of statement\n'
)
with zipfile.ZipFile("logins.zip", "w") as archive:
    archive.writestr("notes.txt", "nothing")
    archive.writestr("logins.csv", "user;at;fee\nada;2026-03-01 12:00:00;1.800,50 €\n")
Path("bad.csv").write_text("id,n\na,1\nb,many\n")

with velocity.open(native_types=True) as db:
    entries = db.create_collection("entries")
    options: velocity.ImportOptions = {
        "id_field": ["Account", "No"],
        "header_row": 2,
        "skip_footer": 1,
        "rename": {"$ Amount": "amount"},
        "types": {"amount": "decimal"},
        "date_format": {"Date": "%m/%d/%y"},
    }
    plan = entries.import_file("bank.csv", dry_run=True, **options)
    assert (
        isinstance(plan, velocity.ImportReport)
        and (plan.documents, plan.dry_run, len(entries)) == (2, True, 0)
        and isinstance(plan.notes, list)
    )
    column = plan.columns[-1]
    assert (
        isinstance(column, velocity.ImportColumn)
        and (column.name, column.field, column.type, column.origin)
        == ("$ Amount", "amount", "decimal", "option")
        and column.example
    )
    reports = [
        entries.import_file(Path("bank.csv"), **options, **more)
        for more in ({}, {}, {"insert_only": True})
    ]
    assert [(each.documents, each.replaced, each.skipped, each.repeated) for each in reports] == [
        (2, 0, 0, 0),
        (2, 2, 0, 0),
        (0, 0, 2, 0),
    ]
    assert entries["A:2"].fields == {
        "Account": "A",
        "No": 2,
        "Date": date(2026, 3, 16),
        "amount": Decimal("-12.50"),
    }

    logins, zone = db.create_collection("logins"), timezone(timedelta(hours=1))
    logins.import_file(
        "logins.zip",
        member="logins.csv",
        auto_id=True,
        timezone=zone,
        types={"fee": "decimal"},
        decimal=",",
    )
    assert logins.find_one({}).fields == {
        "user": "ada",
        "at": datetime(2026, 3, 1, 12, tzinfo=zone),
        "fee": Decimal("1800.50"),
    }

    numbers = db.create_collection("numbers")
    with contextlib.suppress(velocity.SchemaError):
        numbers.import_file("bad.csv", id_field="id", types={"n": "int"})
    assert len(numbers) == 0
    report = numbers.import_file("bad.csv", id_field="id", types={"n": "int"}, on_error="skip")
    assert (report.documents, report.invalid, len(report.errors)) == (1, 1, 1)

    assert entries.export_file("credits.jsonl.gz", filter={"amount": {"$gt": 0}}, schemas=True) == 1
    assert (
        entries.export_file(path="all.db", format="sqlite", id_field="key") == 2
        and numbers.export_file("all.db", format="sqlite") == 1
    )
    with contextlib.closing(sqlite3.connect("all.db")) as file:
        assert file.execute("select key, amount from entries order by key").fetchall() == [
            ("A:1", "1800.00"),
            ("A:2", "-12.50"),
        ]
    credits = db.create_collection("credits")
    assert (
        credits.import_file("credits.jsonl.gz").documents == 1
        and credits["A:1"].fields == entries["A:1"].fields
    )
