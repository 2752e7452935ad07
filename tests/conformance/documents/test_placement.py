"""`shard=False` is part of a collection's definition."""

import warnings

import pytest

import velocity


@pytest.fixture(autouse=True)
def _sharded_by_default(request):
    if request.config.getoption("backend") == "mongodb-unsharded":
        pytest.skip("this backend creates every collection with shard=False")


def test_it_survives_changes_of_the_definition(db):
    jobs = db.create_collection("jobs", shard=False)
    assert jobs.shard is False and db.create_collection("users").shard is True
    jobs.put("a", {"n": 1})
    jobs.create_index("n", name="n")
    jobs.evolve(velocity.Schema().add_field("n", "int"))
    jobs.drop_index("n")
    jobs.evolve(None)
    assert not db.create_collection("jobs", if_not_exists=True).shard
    db.drop_collection("jobs")
    assert db.create_collection("jobs").shard


@pytest.mark.needs("atomic", "native_types")
def test_it_survives_a_rename_and_a_migration(db):
    db._create_legacy("old", shard=False).put("a", {"price": "1.5"})
    db.rename_collection("old", "new")
    assert not db["new"].migrate_types({"price": "decimal"}).shard
    assert not db.create_collection("native", shard=False).shard


def test_an_existing_collection_records_it_or_warns(db):
    old = db.create_collection("jobs", {"fields": {"n": "int"}})
    old.put("a", {"n": 1})
    is_spread = len(db.stats().extra.get("shard_documents", ())) > 1
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", velocity.PerformanceWarning)
        jobs = db.create_collection("jobs", shard=False, if_not_exists=True)
    assert jobs.shard is old.shard is is_spread
    assert ["already spread" in str(each.message) for each in caught] == [True] * is_spread
    assert old.put("a", {"n": 2}) == 2 and jobs.schema is not None
