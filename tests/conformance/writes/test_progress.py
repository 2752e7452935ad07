"""Calls that read and then write finish correctly beside writers of the same documents."""

import pytest

from support.threads import repeating, run_threads
from velocity import (
    BatchOperation,
    Compare,
    ConflictError,
    DuplicateKeyError,
    QueryError,
    UniqueError,
)
from velocity.py.api.transactions import batch
from velocity.py.api.writes import attempts

FAILED = {"state": "failed"}
in_this_process = pytest.mark.needs("internals")
outputs = pytest.mark.needs("queries_in_transactions", "pipeline_outputs")


@pytest.fixture
def db(scratch):
    return scratch.open()


@pytest.fixture
def jobs(db):
    jobs = db.create_collection("jobs")
    jobs.put_many((f"j{n}", {**FAILED, "n": n, "runs": 0, "seen": 0}) for n in range(300))
    return jobs


def contents(collection):
    return {id: each.to_dict() for id, each in collection.items()}


# --- batch and transact ---

NONE = {"runs": 2}
RETRY = BatchOperation("update", "jobs", filter=FAILED, fields={"$inc": {"runs": 1}})
CALLS = {
    "batch": lambda db: db.batch([RETRY])[0],
    "two filters": lambda db: db.batch([RETRY, BatchOperation("delete", "jobs", filter=NONE)])[0],
    "transact": lambda db: db.transact([Compare("jobs", "j0", exists=True)], [RETRY]).results[0],
}


@pytest.mark.needs("atomic", "long_batches")
@pytest.mark.parametrize("call", CALLS)
def test_a_batch_finishes_although_its_matches_keep_changing(db, jobs, call):
    with repeating(lambda n: jobs.update(f"j{n % 3}", {"$inc": {"seen": 1}})) as writes:
        assert CALLS[call](db) == 300
    assert jobs.count({"runs": 1}) == 300
    assert sum(each["seen"] for each in jobs.values()) == len(writes)


def before_commits(monkeypatch, write, most):
    """Call `write` between the reads and the commit of the first attempts. Return all attempts."""
    commit, seen = batch.BatchTransaction.commit_results, []

    def late(transaction, results):
        seen.append(transaction)
        if len(seen) <= most:
            write()
        return commit(transaction, results)

    monkeypatch.setattr(batch.BatchTransaction, "commit_results", late)
    return seen


@in_this_process
@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize(
    ("write", "count", "runs"),
    [
        (lambda jobs: jobs.put("other", {}), 300, 1),
        (lambda jobs: jobs.delete("j9"), 299, 1),
        (lambda jobs: jobs.put("other", {**FAILED, "runs": 0}), 301, 2),
        (lambda jobs: jobs.update("j9", {"state": "new"}), 299, 2),
    ],
    ids=["unrelated", "deleted", "new match", "changed"],
)
def test_a_batch_writes_the_matches_at_its_commit(db, jobs, call, write, count, runs, monkeypatch):
    seen = before_commits(monkeypatch, lambda: write(jobs), 1)
    assert CALLS[call](db) == jobs.count({"runs": 1}) == count and len(seen) == runs


@pytest.mark.needs("atomic")
def test_operations_by_id_see_the_writes_of_a_filter(db, jobs):
    first, last = BatchOperation("delete", "jobs", id="j0"), BatchOperation("get", "jobs", id="j1")
    deleted, count, document = db.transact(then=[first, RETRY, last]).results
    assert (deleted, count, document["runs"], document.version) == (True, 299, 1, 2)


@in_this_process
def test_a_deleted_match_does_not_count_towards_the_limit(db, jobs, monkeypatch):
    before_commits(monkeypatch, lambda: jobs.delete(jobs.find(FAILED, limit=5)[3].id), 1)
    assert db.batch([BatchOperation("delete", "jobs", filter=FAILED, limit=5)]) == [5]
    assert len(jobs) == 294


@in_this_process
def test_a_batch_gives_up_if_no_lock_stops_its_conflicts(db, jobs, monkeypatch):
    monkeypatch.setattr(attempts, "BACKOFF_MAX", 0)
    seen = before_commits(monkeypatch, lambda: jobs.update("j1", {"$inc": {"seen": 1}}), 1000)
    with pytest.raises(ConflictError, match="batch failed: all 100 attempts conflicted"):
        db.batch([RETRY])
    assert len(seen) == 100 and not jobs.count({"runs": 1})
    run_threads(lambda _: jobs.put("unlocked", {}), 1)


# --- $out and $merge ---


@outputs
def test_concurrent_runs_of_out_leave_the_rows_of_one(db, jobs):
    def run(worker):
        for _ in range(2):
            jobs.aggregate([{"$project": {"_id": 0, "by": {"$literal": worker}}}, {"$out": "copy"}])

    run_threads(run, 3)
    assert len(db["copy"]) == 300 and len(db["copy"].distinct("by")) == 1


@outputs
@pytest.mark.needs("long_batches")
def test_out_finishes_beside_a_writer_of_its_target(db, jobs):
    copy = db.create_collection("copy")
    with repeating(lambda n: copy.put(f"x{n}", {})):
        copy.put("old", {})
        jobs.aggregate([{"$out": "copy"}])
    assert copy.count(FAILED) == 300 and "old" not in copy


@outputs
@pytest.mark.needs("unique_indexes")
def test_rows_of_out_may_collide_with_the_documents_that_they_replace(db, jobs):
    ranks = db.create_collection("ranks", {"fields": {"n": "int"}})
    ranks.create_index("n", unique=True)
    schema = ranks.schema

    def rank(n):
        jobs.aggregate([{"$match": {"n": {"$lt": 5}}}, {"$project": {"n": n}}, {"$out": "ranks"}])

    rank("$n")
    rank("$n")
    assert ranks["j0"].version == 2
    rank({"$subtract": [4, "$n"]})
    with pytest.raises(UniqueError):
        rank({"$literal": 1})
    assert contents(ranks) == {f"j{n}": {"n": 4 - n} for n in range(5)}
    assert ranks.schema == schema and [index.unique for index in ranks.indexes] == [True]


def merge_by_sku(db, rows, **options):
    source = db.create_collection("source", if_not_exists=True)
    stages = [{"$limit": 1}, {"$project": {"row": {"$literal": rows}}}, {"$unwind": "$row"}]
    source.put("one", {})
    merge = {"$merge": {"into": "items", "on": "sku", **options}}
    source.aggregate([*stages, {"$replaceWith": "$row"}, merge])


@outputs
@pytest.mark.parametrize(
    "rows",
    [
        [{"_id": "o", "sku": "pen"}, {"_id": "o", "sku": "pad"}],
        [{"_id": "taken", "sku": "pen"}],
        [{"_id": "taken", "sku": "pen"}, {"sku": "ink"}],
        [{"sku": "ink"}, {"_id": "taken", "sku": "pen"}],
    ],
)
def test_merge_rejects_a_new_row_whose_id_is_taken(db, rows):
    items = db.create_collection("items")
    items.put("taken", {"sku": "ink"})
    with pytest.raises(DuplicateKeyError, match=r"already exists.*Remove _id with \$unset"):
        merge_by_sku(db, rows)
    assert contents(items) == {"taken": {"sku": "ink"}} and items["taken"].version == 1


@outputs
def test_merge_rejects_a_row_that_would_change_one_of_several_matches(db):
    items = db.create_collection("items")
    items.put_many(stored := {"a": {"sku": "ink"}, "b": {"sku": "ink"}})
    rows = [{"_id": "c", "sku": "pen"}, {"sku": "ink", "n": 1}]
    with pytest.raises(QueryError, match="must identify one document"):
        merge_by_sku(db, rows)
    assert contents(items) == stored
    merge_by_sku(db, rows, whenMatched="keepExisting")
    assert contents(items) == {**stored, "c": {"sku": "pen"}}


@outputs
@pytest.mark.parametrize("stage", ["$out", "$merge"])
def test_an_output_to_another_database_is_rejected(db, stage):
    items = db.create_collection("items")
    items.put("a", {"n": 1})
    with pytest.raises(QueryError, match="cannot write to another database"):
        items.aggregate([{"$set": {"n": 2}}, {stage: {"db": "archive", "coll": "items"}}])
    assert contents(items) == {"a": {"n": 1}}


@outputs
def test_merge_discards_a_row_that_only_has_the_id_of_a_match(db):
    items = db.create_collection("items")
    items.put("a", {"sku": "ink"})
    rows = [{"_id": "a", "sku": "ink", "n": 1}, {"_id": "a", "sku": "pen", "n": 2}]
    merge_by_sku(db, rows, whenNotMatched="discard")
    assert contents(items) == {"a": {"sku": "ink", "n": 1}}


@outputs
@pytest.mark.parametrize("on", ["_id", "n"])
def test_concurrent_merges_count_every_row_once(db, jobs, on):
    add = [{"$set": {"runs": {"$add": ["$runs", 1]}}}]
    rows = [
        {"$limit": 60},
        {"$project": {"_id": int(on == "_id"), "n": 1, "runs": {"$literal": 1}}},
    ]
    merge = {"$merge": {"into": "sums", "on": on, "whenMatched": add}}
    run_threads(lambda _: jobs.aggregate([{"$sort": {"n": 1}}, *rows, merge]), 4)
    assert len(db["sums"]) == db["sums"].count({"runs": 4}) == 60
