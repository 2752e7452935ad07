"""backup, restore and repair."""

from pathlib import Path

import velocity
from velocity import BackupError, BackupReport, CorruptionError, RepairReport


def refused(error, call, *arguments):
    try:
        call(*arguments)
    except error as found:
        return found
    raise AssertionError(f"no {error.__name__}")


counts = []
with velocity.open("shop", storage_mode="persistent") as db:
    users = db.create_collection("users", {"fields": {"age": "int"}}, consistency="strong")
    users.create_index("age")
    users.put("ada", {"age": 36}, ttl=3600)
    report = db.backup("monday.vdb", progress=counts.append)
    assert isinstance(report, BackupReport) and (
        report.documents,
        report.changes,
        report.whole,
        report.size,
    ) == (1, 1, True, Path("monday.vdb").stat().st_size)
    users.put("bob", {"age": 40})
    report = db.backup(file=Path("tuesday.vdb"), since="monday.vdb")
    assert (report.documents, report.changes, report.whole) == (2, 1, False)
    ada = users["ada"]
assert velocity.verify("tuesday.vdb").ok and velocity.restore("monday.vdb", "monday") == 1
assert velocity.restore(
    backups=["monday.vdb", Path("tuesday.vdb")], data_dir="again", progress=counts.append
) == 2 and all(type(n) is int for n in counts)
with velocity.open("again") as db:
    users = db["users"]
    assert (users["ada"].version, users["ada"].modified, users["ada"].expires) == (
        ada.version,
        ada.modified,
        ada.expires,
    )
    assert (
        users.consistency.value == "strong"
        and users.schema["age"]
        and [index.name for index in users.indexes] == ["age_1"]
    )
    refused(BackupError, db.backup, "other.vdb", "monday.vdb")
assert isinstance(refused(BackupError, velocity.restore, "monday.vdb", "again"), ValueError)
refused(BackupError, velocity.restore, "tuesday.vdb", "half")
Path("cut.vdb").write_bytes(Path("monday.vdb").read_bytes()[:-9])
error = refused(CorruptionError, velocity.restore, "cut.vdb", "cut")
assert (
    str(error.path).endswith("cut.vdb") and error.offset >= 0 and not velocity.verify("cut.vdb").ok
)

with velocity.open() as db:
    db.create_collection("cache").put("one", {})
    assert db.backup("memory.vdb").whole and velocity.restore("memory.vdb", "of memory") == 1

report = velocity.repair("shop", "saved")
assert isinstance(report, RepairReport) and (report.ok, report.documents, report.lost) == (
    True,
    2,
    [],
)
with velocity.open("damaged", storage_mode="persistent") as db:
    notes = db.create_collection("notes")
    for id in "first", "second", "third":
        notes.put(id, {"text": f"the {id} note"})
[file] = [
    file
    for file in Path("damaged").iterdir()
    if file.is_file() and b"the second note" in file.read_bytes()
]
file.write_bytes(file.read_bytes().replace(b"the second note", b"the second nose"))
assert not velocity.verify("damaged").ok
report = velocity.repair(damaged="damaged", data_dir="repaired", progress=counts.append)
assert not report.ok and report.documents == 2 and any("second" in each for each in report.lost)
with velocity.open("repaired") as db:
    assert list(db["notes"]) == ["first", "third"]
