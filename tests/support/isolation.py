"""The manual's table of isolation guarantees, and a check for each text that a cell can have.

A check takes the handle that reads, and one of the same database that writes.
"""

import pytest

import velocity
from support.bank import IDS, QUERIES, STREAMS, TOTAL, Bank, in_snapshot, total
from support.manual import ROOT
from support.threads import repeating
from support.waiting import DEADLINE, repeat_until
from velocity import BatchOperation


def table() -> dict[str, dict[str, str]]:
    """Return the text of each cell, by deployment and column."""
    page = (ROOT / "docs/reference/concurrency.md").read_text(encoding="utf-8")
    section = page.partition("\n### Isolation by deployment\n")[2].partition("\n## ")[0]
    lines = [line.strip("| ") for line in section.splitlines() if line.startswith("|")]
    (_, *columns), _, *rows = (line.split(" | ") for line in lines)
    return {name: dict(zip(columns, cells, strict=True)) for name, *cells in rows}


def catch_up(db):
    if not db.capabilities.writable:
        db.refresh(DEADLINE)


def bank_of(db, writer):
    bank = Bank(writer)
    catch_up(db)
    return bank


def atomic_batches(db, writer):
    def write(n):
        writer.batch([BatchOperation("put", name, id=id, fields={"n": n}) for name, id in keys])

    keys = [(writer.create_collection(name).name, IDS[0]) for name in "ab"]
    keys[1:1] = [("a", id) for id in IDS[1:200]]  # so many release the GIL
    with repeating(write) as done:
        catch_up(db)
        for _ in repeat_until(lambda: len(done) > 30):
            seen = [db.get(*keys[at])["n"] for at in (0, -1, 0)]
            assert seen == sorted(seen)


def one_state(reads):
    return lambda db, writer: bank_of(db, writer).check(reads, db)


def each_document(read):
    def check(db, writer):
        with repeating(bank_of(db, writer).transfer) as done:
            for _ in repeat_until(lambda: len(done) > 10):
                found = list(read(db["accounts"]))
                assert found and all(d["line"] == f"{d.id} {d['balance']}" for d in found)

    return check


def live(db, writer):
    bank_of(db, writer)
    scan, ids = db["accounts"].scan(), iter(db["accounts"])
    assert next(scan).id == next(ids)
    writer.put("accounts", "later", {})
    catch_up(db)
    assert list(scan)[-1].id == list(ids)[-1] == "later"


def snapshots(db, writer):
    bank = bank_of(db, writer)
    assert db.capabilities.snapshots
    bank.check({"snapshot": in_snapshot}, db)
    for n in range(10):
        writer.put("accounts", "last", {"n": n})
        catch_up(db)
        with db.snapshot() as snapshot:
            writer.delete("accounts", "last")
            catch_up(db)
            assert snapshot["accounts"]["last"]["n"] == n


def raises(error):
    def check(db, writer):
        bank_of(db, writer)
        with pytest.raises(error, match="snapshot"):
            in_snapshot(db)

    return check


def interrupted_report(db, writer):
    """Run a transaction in which every attempt meets a transfer."""
    bank = bank_of(db, writer)

    def report(tx):
        found = tx.find("accounts")
        with repeating(bank.transfer):
            catch_up(db)
        return found

    assert total(db.run_transaction(report, max_attempts=3, timeout=DEADLINE)) == TOTAL


def report_raises(error):
    def check(db, writer):
        with pytest.raises(error):
            interrupted_report(db, writer)

    return check


CHECKS = {
    "`get`": {
        "Atomic batches": atomic_batches,
        "Per document": each_document(lambda accounts: filter(None, map(accounts.get, IDS[:20]))),
    },
    "Queries": {
        "One state": one_state(QUERIES),
        "Per document": each_document(lambda accounts: accounts.find()),
    },
    "Cursors, DataFrames, exports": {
        "One state": one_state(STREAMS),
        "Per document": each_document(lambda accounts: accounts.cursor(batch_size=50)),
    },
    "`scan`, iteration": {"Live": live},
    "`db.snapshot()`": {
        "One state": snapshots,
        "`ConfigError`": raises(velocity.ConfigError),
        "`ConsistencyError`": raises(velocity.ConsistencyError),
    },
    "Read-only `run_transaction`": {
        "Finishes": interrupted_report,
        "Can conflict": report_raises(velocity.ConflictError),
        "`ConsistencyError`": report_raises(velocity.ConsistencyError),
    },
}
