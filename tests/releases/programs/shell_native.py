"""Native types on the command line: notation, import, migrate-types and writes by filter."""

import json
import subprocess
import sys
from datetime import date
from decimal import Decimal
from pathlib import Path

import velocity


def command(*words):
    run = subprocess.run(
        [sys.executable, "-m", "velocity", "-d", "shop", *words], capture_output=True, text=True
    )
    assert run.returncode == 0, (words, run.returncode, run.stderr)
    return run.stdout


with velocity.open("shop") as db:
    db.create_collection("orders").put_many(
        {f"o{n}": {"net": f"{n}.50", "due": "2026-03-01"} for n in (8, 9, 10)}
    )
fields = {
    "net": {"$numberDecimal": "19.90"},
    "day": {"$time": "2026-03-01"},
    "at": {"$time": "2026-03-01T12:00:00"},
}
command("put", "--native-types", "--unsharded", "values", "a", json.dumps(fields))
assert json.loads(command("get", "values", "a")) == fields
command("migrate-types", "orders", "net=decimal", "due=date")
assert (
    command(
        "update",
        "orders",
        "--filter",
        '{"net": {"$gt": 9}}',
        '{"$inc": {"net": {"$numberDecimal": "0.05"}}}',
        "--batch-size",
        "1",
    ).strip()
    == "2"
)
command("delete", "orders", "--filter", '{"net": {"$lt": 9}}', "--batch-size", "1", "--yes")
for name in "a", "b":
    Path(f"{name}.csv").write_text(f"Sales\n,shop,Day,net\n,{name},20260304,$5.00\n,checked,,\n")
command(
    "import",
    "a.csv",
    "b.csv",
    "-c",
    "sales",
    "--id-field",
    "shop",
    "--native-types",
    "--range",
    "B2:D3",
    "--rename",
    "Day=day",
    "--date-format",
    "day=%Y%m%d",
    "--types",
    "net=decimal",
)

with velocity.open("shop") as db:
    assert {
        order.id: str(order["net"]) for order in db["orders"].find({"due": date(2026, 3, 1)})
    } == {"o9": "9.55", "o10": "10.55"} and not db["values"].shard
    assert [sale.fields for sale in db["sales"].scan()] == [
        {"shop": name, "day": date(2026, 3, 4), "net": Decimal("5.00")} for name in "ab"
    ]
