"""Steps only prepare a call: replicas that have lost them, or never had them, end the same."""

import random
from contextlib import ExitStack, closing

import pytest

import velocity
from support.cluster.followers import MEMBERS, SECOND, THEN, Follower, call, create
from velocity.py.cluster.raft.versions import VERSION
from velocity.py.cluster.state.replica import Failure
from velocity.py.cluster.state.steps import Progress, Stage
from velocity.py.cluster.writes.steps import removal_of

pytestmark = pytest.mark.slow

COUNT = 10_000  # documents; several steps of a build
SUSPECTS = 300  # invalid writes, which are more than a check remembers
NAMED = "jobs", 2
CURRENT = MEMBERS._replace(version=VERSION)
NOTHING = call("_expire", on=None)


def on_jobs(method, *args, **kwargs):
    return call(method, *args, on=NAMED, **kwargs)


def filled_log(**options):
    documents = [(f"d{n}", {"n": n, "group": n % 7}) for n in range(COUNT)]
    return [(0, [create("jobs"), on_jobs("put_many", documents, **options)])]


def index_calls(field, unique=False, where=None):
    """Return a step of an index's preparation, and the call that creates it."""
    definition = {"name": field, "fields": [[field, 1]], "unique": unique, "where": where}
    step = on_jobs("_prepare_index", NAMED, definition)
    return step, on_jobs("create_index", [field], unique, where, field)


def schema_calls(schema):
    return on_jobs("_prepare_schema", NAMED, schema), on_jobs("evolve", schema)


def apply(follower, log):
    return follower.apply(log, VERSION, CURRENT)


def random_schema(draw):
    schema = velocity.Schema("jobs")
    schema.add_field("n", "int", required=draw.random() < 0.5, unique=draw.random() < 0.5)
    return schema.add_field("plan", "string", default=draw.choice(["free", "paid"]))


def random_write(draw):
    id = f"d{draw.randrange(12)}"
    value = draw.choice([int(id[1:])] * 12 + [draw.randrange(COUNT), "text", "x" * 2000])
    return draw.choice([
        on_jobs("put", id, {"n": value, "group": 1}, ttl=draw.choice([None, 2])),
        on_jobs("update", id, {"n": value}),
        on_jobs("delete", id),
        on_jobs("delete_many", [f"d{n}" for n in range(12)]),
    ])  # fmt: skip


def random_log(draw):
    """Return entries of one call each, and the steps among those calls."""
    calls, steps = [], set()
    for _ in range(12):
        where = draw.choice([None, {"group": {"$lt": 3}}])
        index = index_calls("n", draw.random() < 0.6, where)
        step, change = draw.choice([index, schema_calls(random_schema(draw))])
        steps.add(step)
        for _ in range(draw.choice([1, 2, 7, 7])):
            calls += [step, *(random_write(draw) for _ in range(draw.randrange(3)))]
        calls += [change, random_write(draw), on_jobs("drop_index", "n")][: draw.randint(1, 3)]
    return filled_log() + [(n // 5, [each]) for n, each in enumerate(calls)], steps


def outcome(reply):
    return type(reply.error) if type(reply) is Failure else reply


@pytest.mark.parametrize("seed", range(6))
def test_steps_change_no_result(tmp_path, seed):
    draw = random.Random(seed)
    log, steps = random_log(draw)
    without = [(at, [NOTHING if it in steps else it for it in calls]) for at, calls in log]
    cold = {"storage_mode": "persistent", "cache_size": "1MB"}
    with ExitStack() as stack:
        prepared, plain, restarted = (
            stack.enter_context(closing(Follower(tmp_path / name, **settings)))
            for name, settings in (("prepared", {}), ("plain", {}), ("cold", cold))
        )
        expected = apply(plain, without)
        assert apply(prepared, log) == expected
        for end in range(1, len(log) + 1):
            assert apply(restarted, log[:end]) == {end + 1: expected[end + 1]}
            if draw.random() < 0.05:
                restarted.replica.reopen()
        for each in (prepared, restarted):
            replies = [None if type(it) is Progress else it for it in each.replies]
            assert list(map(outcome, replies)) == list(map(outcome, plain.replies))
            for index in each.replica.db["jobs"].indexes:
                same = next(it for it in plain.replica.db["jobs"].indexes if it.name == index.name)
                assert index.entries == same.entries
        assert Progress(Stage.MORE) in prepared.replies


def test_a_prepared_index_is_adopted_and_an_abandoned_one_is_discarded(tmp_path):
    step, create_index = index_calls("n", unique=True)
    abandoned, _ = index_calls("group")
    with closing(Follower(tmp_path / "one")) as one:

        def building():
            return one.replica.engine.stats()["indexes_building"]

        log = [*filled_log(), (1, [abandoned]), *[(1, [step])] * 5]
        apply(one, log)
        assert one.replies[-1] == Progress(Stage.DONE)
        assert building() == 2 and not one.replica.db["jobs"].indexes
        log.append((2, [create_index]))
        apply(one, log)
        assert building() == 1 and one.replica.db["jobs"].indexes[0].entries == COUNT
        apply(one, [*log, (60, [NOTHING])])
        assert building() == 0


def test_a_preparation_does_not_outlast_a_step_back_of_the_clock(tmp_path):
    step, _ = schema_calls(velocity.Schema("jobs").add_field("n", "int", indexed=True))
    with closing(Follower(tmp_path / "one")) as one:
        apply(one, log := [*filled_log(), (3600, [step])])
        assert one.replica.steps.has_check()
        apply(one, [*log, (1, [NOTHING])])
        assert not one.replica.steps.has_check()


def test_a_check_that_had_to_start_again_many_times_does_not_fail_its_call(tmp_path):
    step, evolve = schema_calls(velocity.Schema("jobs").add_field("n", "int"))
    invalid = {f"{n:0250}": {"n": "text"} for n in range(SUSPECTS)}
    flood = [on_jobs("put_many", invalid), on_jobs("delete_many", [*invalid])]
    with closing(Follower(tmp_path / "one")) as one:
        apply(one, [(0, [create("jobs"), *[step, *flood] * 16, evolve])])
        assert one.replica.db["jobs"].schema is not None


def test_a_duplicate_that_is_written_meanwhile_fails_the_build_and_not_the_write(tmp_path):
    step, _ = index_calls("n", unique=True)
    with closing(Follower(tmp_path / "one")) as one:
        apply(one, [*filled_log(), (1, [*[step] * 5, on_jobs("put", "twin", {"n": 5}), step])])
        *_, done, version, progress = one.replies
        assert (done, version) == (Progress(Stage.DONE), 1)
        assert type(progress.error) is velocity.UniqueError and "twin" in str(progress.error)
        assert one.replica.engine.stats()["indexes_building"] == 0


def test_expiry_continues_after_a_restart_and_a_snapshot(tmp_path):
    log = [*filled_log(ttl=5), (1, [on_jobs("put", "d1", {"kept": True})])]
    with ExitStack() as stack:
        leader, follower = (
            stack.enter_context(closing(Follower(tmp_path / name))) for name in ("one", "two")
        )
        apply(leader, log)
        leader.replica.set_clock(THEN + 10 * SECOND)
        for step in range(COUNT):
            if not (listed := leader.replica.steps.list_expired()[0]):
                break
            log.append((10, [removal_of(listed)]))
            assert len(listed) < 64 << 10
            checksum = apply(leader, log)[len(log) + 1]
            if step == 0:
                follower.install_from(leader)
            elif step == 1:
                follower.replica.reopen()
            apply(follower, log)
            assert follower.replica.checksum() == checksum
        assert step > 2 and leader.replica.engine.stats()["expired"] == COUNT - 1
        assert [each.id for each in follower.replica.db["jobs"].scan()] == ["d1"]


def test_expiry_outpaces_a_bulk_write_between_its_steps(tmp_path):
    log = filled_log(ttl=5)
    with closing(Follower(tmp_path / "one")) as leader:
        apply(leader, log)
        for step in range(1, 6):
            leader.replica.set_clock(THEN + 10 * step * SECOND)
            listed, _ = leader.replica.steps.list_expired()
            documents = [(f"{step}/{n}", {}) for n in range(COUNT)]
            log.append((10 * step, [removal_of(listed), on_jobs("put_many", documents, ttl=5)]))
            apply(leader, log)
        assert leader.replica.engine.stats()["expired"] == 5 * COUNT


@pytest.mark.parametrize("listed", [b"\0", bytes(14), bytes(12) + b"\x05\0id"])
def test_a_malformed_list_of_expired_documents_is_rejected(tmp_path, listed):
    with closing(Follower(tmp_path / "one")) as one:
        apply(one, [(0, [removal_of(listed)])])
        assert list(map(outcome, one.replies)) == [velocity.SchemaError]


def test_an_expired_document_does_not_return_when_the_clock_steps_back(tmp_path):
    log = [(0, [create("jobs"), on_jobs("put", "a", {}, ttl=50)]), (100, [NOTHING])]
    with closing(Follower(tmp_path / "one")) as one:
        apply(one, [*log, (1, [on_jobs("insert", "a", {})])])
        assert one.replies[-1] == 1
