"""Locks, on every backend."""

from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.queues import BRIEF, HOUR
from support.waiting import DEADLINE, eventually, run_async

pytestmark = pytest.mark.needs("atomic")


def test_threads_hold_a_lock_in_turn_with_rising_fences(scratch):
    db, fences = scratch.open(), []
    counter = db.create_collection("counter")
    counter["n"] = {"value": 0}

    def increment(_):
        with db.lock("counter", lease=HOUR) as lock:
            counter["n"] = {"value": counter["n"]["value"] + 1}
            fences.append(lock.fence)
        assert not lock.lost

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(increment, range(20), timeout=DEADLINE))
    assert counter["n"]["value"] == 20 and fences == sorted(set(fences))


def test_a_block_raises_if_its_lease_was_lost(scratch):
    db = scratch.open()

    def lose(lock):
        lock.release()
        lock.acquire(DEADLINE, renew=False)
        lock.extend(0.001)
        assert (rival := db.lock("a")).acquire(DEADLINE) and rival.release()

    with pytest.raises(velocity.ConflictError, match="lock 'a'") as caught, db.lock("a") as lock:
        lose(lock)
    assert caught.value.code == "lease_lost"
    with pytest.raises(ZeroDivisionError), lock:
        lose(lock)
        raise ZeroDivisionError
    with lock:
        assert lock.release()


def test_a_block_raises_with_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            with pytest.raises(velocity.ConflictError, match="lock 'a'"):
                async with db.lock("a") as lock:
                    await lock.release()
                    await lock.acquire(DEADLINE, renew=False)
                    await lock.extend(0.001)
                    assert await (rival := db.lock("a")).acquire(DEADLINE)
            assert await rival.release()

    run_async(main())


def test_an_expired_lock_passes_to_a_waiter_and_its_holder_cannot_release_it(scratch):
    db = scratch.open()
    first, second = db.lock("a", lease=HOUR), db.lock("a", lease=HOUR)
    assert (first.fence, first.lost, first.release(), first.extend()) == (None, False, False, False)
    assert first.acquire(0, renew=False) and not second.acquire(BRIEF) and second.locked()
    assert db.lock("b").acquire(0)
    assert first.extend(BRIEF) and second.acquire(DEADLINE) and second.fence > first.fence
    eventually(lambda: first.lost)
    assert not (first.extend() or first.release()) and first.locked()
    assert second.release() and not second.release() and not first.locked()


def test_the_fence_rises_across_a_restart(durable):
    lock = durable.open().lock("a", lease=BRIEF)
    assert lock.acquire(0, renew=False)
    again = durable.reopen().lock("a")
    assert again.acquire(DEADLINE) and again.fence > lock.fence


def test_checking_a_lock_writes_nothing(scratch):
    db = scratch.open()
    assert not db.lock("a").locked() and db.list_collections() == []


def test_invalid_arguments(scratch):
    db = scratch.open()
    for name in ("", "x" * 256, None):
        with pytest.raises(velocity.QueryError, match="name"):
            db.lock(name)
    with pytest.raises(velocity.ConfigError, match="lease"):
        db.lock("a", lease=0)
    with pytest.raises(velocity.QueryError, match="wait"):
        db.lock("a").acquire("1")
