"""The examples of transactions, claims and other atomic calls, run by concurrent workers."""

import contextlib
import dataclasses
from collections import Counter

import pytest

import velocity
from support.claims import sources
from support.manual import blocks_of, run_console
from support.races import TOTAL, WORKERS, Example
from support.threads import run_threads
from support.waiting import DEADLINE, run_async
from velocity.py.api.schemes import _factories

in_one_process = pytest.mark.parametrize("workers", ["threads"])


def fill(collection, fields, count=TOTAL):
    """Replace the documents with equal ones, and return their sorted ids."""
    collection.clear()
    return sorted(collection.add_many([fields] * count))


def first_words(lines):
    return sorted(line.split()[0] for line in lines)


# --- transactions ---


@pytest.mark.races("docs/guides/transactions.md")
def test_transfers_neither_fail_nor_overdraw(example):
    example.run()

    def work():
        with contextlib.suppress(ValueError):
            return [example["transfer"]("ada", "bob", 3)]

    assert len(example.race(work)) == 33
    assert [user["credit"] for user in example["users"].scan()] == [1, 99]


@pytest.mark.races("docs/guides/transactions.md#retries")
def test_no_withdrawal_is_lost(example):
    step = example.prepare("transfer(", "print(")
    example["users"].put("ada", {"credit": 50 * TOTAL})
    assert len(set(example.race(step))) == TOTAL
    assert [user["credit"] for user in example["users"].scan()] == [0, 30 * TOTAL]


@pytest.mark.races("docs/guides/transactions.md#compare-and-swap")
def test_one_swap_succeeds(example):
    assert example.race(example.prepare("jobs.compare_and_swap", "for ")).count("True") == 1


@pytest.mark.races("docs/guides/transactions.md#optimistic-locking")
def test_no_credit_is_lost(example):
    example.run()
    credit = example["users"]["bob"]["credit"]
    example.race(lambda: example["add_credit"]("bob", 1))
    assert example["users"]["bob"]["credit"] == credit + TOTAL


@pytest.mark.races("docs/guides/transactions.md#batches")
def test_one_batch_applies(example):
    batch = example.prepare("versions =")
    credit = example["users"]["ada"]["credit"]

    def work():
        with contextlib.suppress(velocity.DuplicateKeyError):
            batch()
            return ["applied"]

    assert example.race(work) == ["applied"]
    assert example["users"]["ada"]["credit"] == credit - 1


@pytest.mark.races("README.md")
def test_one_caller_starts_the_task(example):
    assert first_words(example.race(example.prepare("swap =", "print("))).count("True") == 1


@pytest.mark.races("velocity/__init__.py")
def test_no_birthday_is_lost(example):
    example.race(example.prepare("db.run_transaction"))
    assert example["users"]["ada"]["age"] == 37 + TOTAL


@pytest.mark.races("velocity/py/api/transactions/transaction.py#Transaction")
def test_transfers_keep_the_sum(example):
    example.race(example.prepare("db.run_transaction"))
    assert [each["balance"] for each in example["accounts"].scan()] == [
        100 - 30 * TOTAL,
        30 * TOTAL,
    ]


@pytest.mark.races("docs/guides/asyncio.md")
def test_no_asyncio_transaction_is_lost(example):
    example.run()
    users = velocity.open("data", share=True)["users"]
    step = example.step("await db.run_transaction")

    async def work():
        async with velocity.aio.open("data", share=True) as db:
            await step(db=db)

    example.race(lambda: run_async(work()))
    assert users["u1"]["n"] == 11 + 10 * TOTAL


@pytest.mark.races("examples/sharded")
def test_the_program_of_the_sharding_example(tmp_path):
    pytest.importorskip("pymongo")
    from examples.sharded.__main__ import JOBS, load, program

    racing = Example(sources()["examples/sharded"], "processes")
    with velocity.open(tmp_path, share=True, timeout=DEADLINE) as db:
        load(db, 3)
        claims = Counter(racing.race(lambda: program(db)[:1]))
        assert sorted(claims.values()) == [1] * JOBS + [TOTAL - JOBS]
        assert [each["total"] for each in db["orders"].scan()] == [0, 1 + 5 * TOTAL, 2 - 5 * TOTAL]


# --- claims ---


@pytest.mark.races("docs/guides/queries.md#atomic-claims-and-upserts")
def test_each_job_is_claimed_once(example):
    claim = example.prepare("job =", "print(")
    ids = fill(example["jobs"], {"state": "waiting", "priority": 1, "n": 1})
    assert first_words(example.race(claim)) == ids


@pytest.mark.races("velocity/py/api/collection/by_filter.py#find_one_and_update")
def test_each_claim_changes_another_job(example):
    claim = example.prepare("jobs.find_one_and_update")
    fill(example["jobs"], {"state": "waiting"})
    example.race(claim)
    assert {(job["state"], job.version) for job in example["jobs"].scan()} == {("running", 2)}


# --- typed collections ---


@pytest.mark.races("docs/guides/typed-collections.md")
def test_each_typed_job_is_claimed_once(example):
    pytest.importorskip("pydantic")
    claim = example.prepare("job =", "jobs.update")
    ids = fill(example["jobs"], example["Job"](url="https://example.com"))
    assert first_words(example.race(claim)) == ids


@pytest.mark.races("docs/guides/typed-collections.md#optimistic-locking")
def test_one_swap_of_each_revision_succeeds(example):
    pytest.importorskip("pydantic")
    swap = example.prepare("job =", "print(second")

    def work():
        first, second = swap(names := dict(example.names))
        assert second.startswith("False")
        return [names["job"].revision] if first == "True" else []

    before = example["jobs"].untyped["j1"].version
    swapped = example.race(work)
    writes = example["jobs"].untyped["j1"].version - before
    assert len(swapped) == len(set(swapped)) == writes > 0


@pytest.mark.races("docs/guides/typed-collections.md#transactions")
def test_typed_transactions_are_serialized(example):
    pytest.importorskip("pydantic")
    assert sorted(map(int, example.race(example.prepare("print(")))) == list(range(5, 5 + TOTAL))


# --- the commands of other stores ---


@pytest.mark.races("docs/getting-started/from-redis.md")
def test_redis_commands_are_atomic(example):
    example.run()
    keys = example["c"]
    hset, sadd, expire, set_nx = (
        example.inline(f"| `{command}` |", keys)
        for command in ("HSET", "SADD", "EXPIRE", "SET k v NX EX 30")
    )

    def work():
        n = example["hincrby"]("hash", "n")
        hset(k="hash", f=f"f{n}", v=n)
        sadd(k="set", v=n // 2)
        assert expire(k="hash").expires
        example["persist"]("hash")
        example["rpush"]("list", n)
        return [(n, example["lpop"]("list"), set_nx(k=str(n // 2), v=n))]

    counts, popped, won = zip(*example.race(work))
    assert sorted(counts) == sorted(popped) == list(range(1, TOTAL + 1))
    assert len(keys["hash"].fields) == TOTAL + 1 and keys["hash"].expires is None
    assert len(keys["set"]["set"]) == sum(won) == TOTAL // 2 + 1
    assert example.race(example.step("mail.put", "if job")) == ["hello"] * TOTAL


@pytest.mark.races("docs/getting-started/from-diskcache.md")
def test_diskcache_methods_are_atomic(example):
    example.run()
    add, incr, touch, pop = (
        example.inline(f"| `{method}` |", example["cache"])
        for method in ("add(k, v)", "incr(k)", "touch(k, expire=60)", "pop(k)")
    )

    def work():
        return [(pop(k="/about") is not None, add(k="once", v=1), incr(k="n"), touch(k="n"))]

    popped, added, counts, touched = zip(*example.race(work))
    assert sorted(counts) == list(range(1, TOTAL + 1)) and sum(added) == sum(popped) == 1
    assert all(touched) and example["cache"]["n"].expires and not touch(k="missing")


@pytest.mark.races("docs/getting-started/from-pymongo.md")
def test_one_upsert_inserts(example):
    users, visit = velocity.open().create_collection("users"), example.step("users.update_where")
    example.race(lambda: visit(users=users))
    assert [user["visits"] for user in users.scan()] == [TOTAL]


# --- single calls ---


@pytest.mark.races("docs/guides/concurrency.md")
def test_thread_pools_lose_no_increment(example):
    count = example.prepare("with ThreadPoolExecutor")
    counters = velocity.open().create_collection("counters")
    counters.put("hits", {"n": 0})
    example.race(lambda: count(counters=counters), rounds=1)
    assert counters["hits"]["n"] == 400 * WORKERS


@pytest.mark.races("docs/guides/documents.md#reading-and-writing-crud")
def test_a_shared_counter_and_bulk_writes(example):
    write, users = example.prepare("users.put_many"), example["users"]
    visit = example.inline("to an empty document, so", users)

    def versions(tx):
        return {user.version for user in tx.get_many("users", ["u00", "u19"])}

    def work():
        visit()
        write()
        assert len(example["db"].run_transaction(versions)) == 1

    example.race(work)
    assert users["home"]["visits"] == users["u00"].version == TOTAL


@pytest.mark.races("velocity/py/api/collection/__init__.py#Collection")
def test_a_document_stays_readable_while_it_is_replaced(example):
    example.race(example.prepare('users["ada"] =', "users.find_one"))
    assert example["users"]["ada"].version == TOTAL


@pytest.mark.races("docs/reference/query-operators.md#update-operators")
def test_update_operators_are_atomic(example):
    games = velocity.open().create_collection("games")
    games.put("ada", {"points": [-TOTAL, 5]})
    update = example.step("games.update(", "games.update_where")
    example.race(lambda: update(games=games))
    assert games["ada"]["points"] == [0, 6]


@pytest.mark.slow
@pytest.mark.races("docs/reference/cli.md#updating-documents")
def test_no_update_command_is_lost(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    [block] = blocks_of(sources()["docs/reference/cli.md#updating-documents"].text)
    with velocity.open("shop", share=True) as db:
        db.create_collection("users").put("ada", {"age": 36})
        run_threads(lambda _: run_console("cli.md", block), WORKERS)
        assert db["users"]["ada"].fields == {
            "age": 36,
            "address": {"city": "London"},
            "adult": True,
        }
        assert db["users"]["ada"].version == 1 + 2 * WORKERS


@pytest.mark.races("docs/guides/queries.md#pagination")
def test_inserts_do_not_shift_a_page(example):
    read, jobs = example.prepare("first =", "second ="), example["jobs"]

    def work():
        jobs.put(f"a{10**6 - len(jobs)}", {})  # before all others
        read(names := dict(example.names))
        assert len({job.id for page in ("first", "second") for job in names[page]}) == 4

    example.race(work)


@pytest.mark.races("docs/guides/queries.md#bulk-updates-and-deletes")
def test_a_bulk_delete_spares_claimed_jobs(example):
    delete, jobs = example.prepare("print(jobs.delete_where"), example["jobs"]
    jobs.clear()

    def work():
        jobs.add_many([{"state": "waiting"}] * 20)
        claimed = jobs.find_one_and_update({"state": "waiting"}, {"state": "running"})
        delete()
        return claimed and [claimed.id]

    assert sorted(example.race(work)) == list(jobs) != []


@pytest.mark.races("docs/guides/aggregation.md#store-the-results")
def test_stored_results_are_never_absent_and_keep_other_writes(example):
    store = example.prepare("spending =", "print(")

    def work():
        example["customers"].update("bob", {"$inc": {"visits": 1}})
        return store()

    assert set(example.race(work)) == {"{'spent': 80} {'city': 'Oslo', 'spent': 80}"}
    assert example["customers"]["bob"]["visits"] == TOTAL


@pytest.mark.races("docs/guides/schemas.md#schema-migration")
def test_a_migration_includes_concurrent_writes(example):
    evolve, jobs = example.prepare("jobs.evolve"), example["jobs"]

    def work():
        jobs.add({"name": "test"})
        jobs.update("j1", {"$inc": {"priority": 1}})
        with contextlib.suppress(velocity.SchemaError):  # another worker has added the field
            evolve()

    example.race(work)
    assert jobs["j1"]["priority"] == TOTAL < len(jobs) == jobs.count({"retries": 0})


@in_one_process
@pytest.mark.parametrize(
    "name",
    [
        pytest.param("price", marks=pytest.mark.races("docs/guides/caching.md#memoization")),
        pytest.param(
            "square", marks=pytest.mark.races("velocity/py/api/memoized/decorator.py#memoize")
        ),
    ],
)
def test_a_memoized_function_is_computed_once(example, name):
    example.race(example.prepare("print(" if name == "price" else "square("))
    assert example[name].cache_info().misses == 1


@in_one_process
@pytest.mark.races("docs/guides/storage-backends.md#writing-a-backend")
def test_the_dict_backend_loses_no_update(example, request):
    update = example.prepare("users.update")
    request.addfinalizer(lambda: _factories.pop("dict"))
    with example["db"]:
        example.race(update, rounds=3)
        assert example["users"]["ada"]["age"] == 36 + 3 * WORKERS


# --- controls ---


def altered(old, new):
    source = sources()["docs/guides/transactions.md#retries"]
    return Example(dataclasses.replace(source, code=source.code.replace(old, new)), "threads")


def test_a_race_exposes_a_transaction_without_retries():
    wrong = altered("(withdraw)", "(withdraw, max_attempts=1)")
    with pytest.raises(velocity.ConflictError):
        test_no_withdrawal_is_lost(wrong)


def test_a_race_exposes_a_lost_update():
    wrong = altered("tx.get(", "db.get(")
    with pytest.raises(AssertionError):
        test_no_withdrawal_is_lost(wrong)


def test_a_call_that_is_added_to_an_example_must_be_raced():
    longer = altered("(withdraw))", "(withdraw))\ndb.lock('new')")
    test_no_withdrawal_is_lost(longer)
    with pytest.raises(AssertionError, match=r"not raced.*new"):
        longer.check_raced()
