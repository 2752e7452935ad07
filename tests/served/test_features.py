"""The optional features that a server lists in its WELCOME."""

import pytest

import velocity
from support.waiting import attempts
from velocity.py.client.fast_path import result_of
from velocity.py.server import welcome
from velocity.py.wire.features import OFFERED, QUEUE_DELAYS, QUEUE_EVENTS, REVISIONS, features_of
from velocity.py.wire.frames import CALL
from velocity.py.wire.values import decoded_result, encoded

pytestmark = pytest.mark.unsampled


@pytest.mark.parametrize("about", [{}, {"features": "a"}, {"features": [1, ["a"]]}], ids=str)
def test_a_welcome_without_a_valid_list_has_no_features(about):
    assert features_of(about) == frozenset()


def test_an_expected_revision_is_not_sent_to_a_server_without_the_feature(monkeypatch):
    monkeypatch.setattr(welcome, "OFFERED", tuple(set(OFFERED) - {REVISIONS}))
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        with velocity.connect(*server.addresses) as remote:
            leases = remote.create_collection("leases")
            same = {"expected_revision": leases.setdefault("a").revision}
            for call in (
                lambda: leases.compare_and_swap("a", {}, {}, **same),
                lambda: leases.compare_and_swap("a", {}, {}, consistency="local", **same),
                lambda: remote.transact(iter([velocity.Compare("leases", "a", **same)])),
            ):
                with pytest.raises(velocity.ConfigError, match="not support expected_revision"):
                    call()
            assert leases.compare_and_swap("a", {}, {}, expected_revision=None).version == 2


def test_a_result_of_an_earlier_release_has_a_revision_that_matches_nothing():
    with velocity.open() as db:
        leases = db.create_collection("leases")
        sent = leases.compare_and_swap("a", value={"owner": "ada"})
        received = decoded_result(encoded({"value": sent}))
        assert received == sent
        assert not leases.compare_and_swap("a", {}, {}, expected_revision=received.revision)


def test_arguments_without_a_revision_have_the_bytes_of_earlier_releases():
    arguments = [velocity.Compare("leases", "a", version=1), velocity.CASRequest("a")]
    assert b"revision" not in encoded({"args": arguments})


def test_a_request_is_built_for_the_features_of_its_connection(monkeypatch):
    def request(features):
        assert "of_a_later_release" in features
        return encoded({"method": "list_collections"})

    def unsupported(features):
        raise LookupError

    monkeypatch.setattr(welcome, "OFFERED", ("of_a_later_release",))
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        with velocity.connect(*server.addresses) as remote:
            pool = remote._backend.pool
            with pytest.raises(LookupError):
                pool.exchange(CALL, unsupported, True)
            assert len(pool._idle) == 1
            assert result_of(pool.exchange(CALL, request, True)) == []


@pytest.mark.parametrize("offered", [welcome.OFFERED, ("limits",)], ids=["server", "client"])
def test_batches_are_written_by_whichever_side_can(offered, monkeypatch):
    monkeypatch.setattr(welcome, "OFFERED", offered)
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        c = db.create_collection("c")
        c.put_many((f"d{n}", {"n": n}) for n in range(10))
        with velocity.connect(*server.addresses) as remote:
            update, writes = remote["c"].update_where, remote._backend.writes
            assert update({"n": {"$gt": 1}}, {"$inc": {"n": 10}}, batch_size=3) == 8
            assert (writes.count == 1) == ("batches" in offered)
            assert [each["n"] for each in c.scan()] == [0, 1, *range(12, 20)]


def test_timeout_between_batches_reports_the_progress():
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        c = db.create_collection("c")
        with velocity.connect(*server.addresses) as remote:
            timeout = 0.05
            for _ in attempts(lambda: "no call timed out after its first batch"):
                c.put_many((f"d{n}", {}) for n in range(20_000))
                try:
                    remote["c"].delete_where({}, batch_size=1, timeout=timeout)
                    timeout /= 2
                except velocity.QueryTimeoutError as error:
                    if deleted := 20_000 - len(c):
                        assert f"Earlier batches have written {deleted:,} of" in str(error)
                        break
                    timeout *= 2


@pytest.mark.parametrize("missing", [{QUEUE_DELAYS}, {QUEUE_DELAYS, QUEUE_EVENTS}], ids=len)
def test_a_delayed_release_is_not_sent_to_a_server_without_the_feature(monkeypatch, missing):
    monkeypatch.setattr(welcome, "OFFERED", tuple(set(OFFERED) - missing))
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        with velocity.connect(*server.addresses) as remote:
            queue = remote.queue("jobs", lease=3600)
            id = queue.put(1)
            assert queue.claim().release(delay=3600) and queue.claim() is None
            job = db["jobs"][id]
            assert (job["state"], job["attempts"]) == ("delayed", 0)
            assert job["position"] == job["due"]  # which the core would not have written
