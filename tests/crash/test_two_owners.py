"""Only one process writes a directory, even if flock excludes nobody or the owner is paused.

The mount is imitated. test_sandboxes.py has real ones.
"""

import errno
import itertools
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import velocity
from support import owners
from support.cluster.clusters import free_ports
from support.crash.interleaved import History
from support.owners.contender import REPLACED, Contender, Refused, contents, stored_ids
from support.preload import build_preload
from support.waiting import DEADLINE, eventually

pytestmark = pytest.mark.skipif(
    sys.platform != "linux" or not shutil.which("cc"), reason="needs LD_PRELOAD and a compiler"
)

HASTY = 150  # a clock rate at which a heartbeat times out in one poll
PATIENT = 0  # and one at which it never does
HOST = {"is_9p": 0, "ignores_flock": 0}
LOCKED = "DatabaseLockedError"


@pytest.fixture(scope="module")
def preload(tmp_path_factory):
    source = Path(owners.__file__).with_name("mount.c").read_text()
    return build_preload(source, tmp_path_factory.mktemp("mount") / "mount.so")


@pytest.fixture
def start(preload):
    started = []

    def start(prefix=(), **variables):
        started.append(Contender(prefix, LD_PRELOAD=preload))
        defaults = {"is_9p": 1, "ignores_flock": 1, "stop_signal": int(signal.SIGSTOP)}
        started[-1](f"imitate(**{defaults | variables})")
        return started[-1]

    yield start
    for each in started:
        each.kill()


@pytest.fixture
def path(tmp_path):
    return tmp_path / "data"


def close_winner(winner, has_beaten_host):
    try:
        winner("close()")
    except Refused as error:  # the host wrote its line late, before it gave up
        assert has_beaten_host and REPLACED in str(error)


def take_over(successor, path, **settings):
    successor(f"imitate(clock_rate={HASTY})")
    return successor.own(path, **settings)


@pytest.mark.parametrize(
    "mounts", [({}, {}), (HOST, {}), ({}, HOST)], ids=["sandboxes", "host first", "host second"]
)
def test_second_owner_is_refused_until_the_first_closes(start, path, mounts):
    first = start(**mounts[0]).own(path, sync_writes=True)
    second = start(**mounts[1], clock_rate=PATIENT, clock_offset=10**6)
    with pytest.raises(Refused, match=f"{LOCKED}.* process {first.process.pid} "):
        second.own(path)
    first("put('first'), close()")
    second.own(path)("put('second'), close()")
    assert not (path / ".owner").exists()
    assert stored_ids(path) == {"first", "second"}


@pytest.mark.parametrize("rounds", [2, pytest.param(25, marks=pytest.mark.slow)])
def test_simultaneous_starts_give_one_owner(start, tmp_path, rounds):
    contenders = [start(clock_rate=PATIENT, **mount) for mount in ({}, {}, HOST)]
    for round in range(rounds):
        with_host = round % 2
        racing = contenders[: 2 + with_host]
        for each in racing:
            each.send(f"own('{tmp_path}/{round}')")
        winners = [each for each in racing if each.succeeds()]
        assert len(winners) == 1 or (with_host and not winners)  # each has seen the other
        for each in winners:
            close_winner(each, has_beaten_host=with_host and each is not racing[-1])


def test_host_that_pauses_while_locking_gives_one_owner_and_loses_no_write(start, tmp_path):
    host, sandbox, winners = start(**HOST, clock_rate=PATIENT), start(clock_rate=PATIENT), set()
    for call in range(1, 6):
        path = tmp_path / str(call)
        host.send(f"imitate(stops_at={call}), own('{path}'), put('host')")
        assert host.stops_before_replying()
        sandbox.send(f"own('{path}'), put('sandbox')")
        name, winner = ("sandbox", sandbox) if sandbox.succeeds() else ("host", host)
        host.resume()
        assert host.succeeds() == (winner is host), call
        close_winner(winner, has_beaten_host=winner is sandbox)
        assert stored_ids(path) == {name}, call
        winners.add(name)
    assert winners == {"host", "sandbox"}


@pytest.mark.parametrize("mount", [{}, HOST], ids=["sandbox", "host"])
@pytest.mark.parametrize("sync_writes", [False, True])
def test_replaced_owner_changes_nothing(start, path, sync_writes, mount):
    old = start().own(path, sync_writes=sync_writes, flush_interval=3600)
    old("put('old'), put('old')")
    old.pause()
    take_over(start(**mount), path)("put('new'), close()")
    before = contents(path)
    old.resume()
    old("imitate(clock_offset=3)")  # as long as the successor has waited
    for call in "put('late')", "db.create_collection('c')", "db.compact()", "db.flush()":
        with pytest.raises(Refused, match=f"StorageError.*{REPLACED}"):
            old(call)
    assert REPLACED in old("db.health().checks['log']")
    with pytest.raises(Refused, match=REPLACED):
        old("close()")
    assert contents(path) == before
    old.own(path)("put('again'), close()")
    assert stored_ids(path) == {"old", "new", "again"}


READS = [
    "orders.get('a')",
    "orders.get('new')",
    "orders.get_many(['a'])",
    "'a' in orders",
    "len(orders)",
    "list(orders)",
    "list(orders.find({'n': None}))",
    "db.run_transaction(lambda tx: tx.get('orders', 'a'))",
]


@pytest.mark.parametrize("through_guest", [False, True])
def test_replaced_owner_returns_no_stale_documents(start, path, through_guest):
    old = start().own(path, share=through_guest)
    reader = start().own(path, share=True) if through_guest else old
    reader(f"put('a'), len([eval(each) for each in {READS} * 3])")
    old.pause()
    take_over(start(), path)("orders.delete('a'), put('new')")
    old.resume()
    old("imitate(clock_offset=3)")
    for read in READS:
        with pytest.raises(Refused, match=f"StorageError.*{REPLACED}"):
            reader(f"bool({read})")
    assert REPLACED in reader("db.health().checks['log']")


SUSPEND = """
from support.crash.interleaved import History, create
create(db)
history = History({phase!r})
holding = history.suspended(db)
large = holding.__enter__()
history.write_small(db, 3)
"""


@pytest.mark.slow
@pytest.mark.parametrize("sync", [False, True], ids=["", "sync"])
@pytest.mark.parametrize("phase", ["blocks", "publish"])
@pytest.mark.parametrize("interleaves", [False, True], ids=["", "interleaving"])
def test_owner_is_replaced_while_a_batch_is_suspended(start, path, interleaves, phase, sync):
    old = start().own(path, sync_writes=sync)
    old(f"exec({SUSPEND.format(phase=phase)!r}, globals())")
    old.pause()
    take_over(start(), path)("put('new'), close()")
    files = contents(path)
    old.resume()
    old("imitate(clock_offset=3)")
    if interleaves:
        with pytest.raises(Refused, match=f"StorageError.*{REPLACED}"):
            old("history.write_small(db)")
    old("holding.__exit__(None, None, None)")
    if phase == "blocks":
        with pytest.raises(Refused, match=f"StorageError.*{REPLACED}"):
            old("large.result()")
    old.send("close()")
    old.succeeds()
    assert contents(path) == files and stored_ids(path) == {"new"}
    with velocity.open(path) as db:
        assert History().state(db) == (phase == "publish", 3)


@pytest.mark.parametrize("mount", [{}, HOST], ids=["sandbox", "host"])
def test_removed_database_says_so_and_stays_readable(start, path, mount):
    owner = start(**mount).own(path, flush_interval=3600)
    owner("put('a')")
    owner.pause()
    shutil.rmtree(path)
    owner.resume()
    with pytest.raises(Refused, match="removed while"):
        owner("imitate(clock_offset=3), db.flush()")
    assert owner("list(orders)") == ["a"]


def test_writes_resume_after_an_outage_of_the_file_system(start, path):
    owner = start().own(path, flush_interval=3600)
    owner(f"put('a'), imitate(heartbeat_errno={errno.EIO}, clock_offset=3)")
    for call in "put('b')", "db.flush()":
        with pytest.raises(Refused, match="cannot renew the heartbeat"):
            owner(call)
    owner("imitate(heartbeat_errno=0), put('c'), close()")
    assert stored_ids(path) == {"a", "c"}


def test_heartbeat_continues_after_a_stale_file_handle(start, path):
    owner = start().own(path)
    owner(f"imitate(heartbeat_errno={errno.ESTALE})")
    eventually(
        lambda: owner("ctypes.c_int.in_dll(ctypes.CDLL(None), 'failed_heartbeats').value > 2")
    )
    names = os.listdir(path / ".owner")
    owner("imitate(heartbeat_errno=0)")
    eventually(lambda: os.listdir(path / ".owner") != names)


def test_entries_of_a_file_server_do_not_prevent_a_takeover(start, path):
    start(ignores_flock=0).own(path).kill()
    for name in ".AppleDouble", "@eaDir/nested":
        (path / ".owner" / name).mkdir(parents=True)
        (path / ".owner" / name / "file").touch()
    (path / ".owner/link").symlink_to(path)
    start(ignores_flock=0, clock_rate=PATIENT).own(path)("put('a'), close()")
    assert not (path / ".owner").exists() and stored_ids(path) == {"a"}


LIFE = [
    "own(path, sync_writes=True)",
    *(f"put('{id}')" for id in "aab"),
    "orders.create_index('n')",
    "db.compact()",
    "put('c')",
    "close()",
]


@pytest.mark.parametrize("step", [29, pytest.param(1, marks=pytest.mark.slow)])
def test_owner_is_replaced_just_before_each_system_call(start, tmp_path, step):
    """Its checks have passed by then, and its clock does not show the pause."""
    old, new = start(clock_rate=PATIENT), start()
    for call in itertools.count(step, step):
        path = tmp_path / str(call)
        old(f"(path := '{path}', done := [])")
        steps = f"[(eval(each), done.append(each)) for each in {LIFE}]"
        old.send(f"imitate(stops_at={call}), len({steps}), imitate(stops_at=0)")
        if not old.stops_before_replying():
            old.reply()
            break
        take_over(new, path, sync_writes=True)("put('new'), put('new')")
        if call % 2:
            new("db.compact()")
        seen = set(new("list(orders)"))
        old.resume()
        old.succeeds()
        old.send("close()")
        old.succeeds()
        done = old("done")
        assert {id for id in "abc" if f"put('{id}')" in done} <= seen, call
        new("put('last'), close()")
        assert stored_ids(path) == seen | {"last"}, call
    assert call > 60


def test_paused_owner_continues_if_nobody_has_replaced_it(start, path):
    owner = start().own(path)
    for seconds in 100, 200:
        owner(f"imitate(clock_offset={seconds}), put('{seconds}')")
    assert owner("db.health().checks['log']") == "ok"
    owner("close()")
    assert stored_ids(path) == {"100", "200"}


@pytest.mark.slow
@pytest.mark.parametrize(
    "call",
    ["ctypes.PyDLL(None).pause()", "imitate(sync_delay=10**6), put('a')"],
    ids=["GIL", "fsync"],
)
def test_heartbeat_continues_while_the_owner_is_blocked(start, path, call):
    start().own(path, sync_writes=True).send(call)
    names = set()
    for _ in range(4):
        names.update(eventually(lambda: set(os.listdir(path / ".owner")) - names))
    with pytest.raises(Refused, match=LOCKED):
        start(clock_rate=PATIENT).own(path)


def test_cache_that_hides_the_heartbeat_does_not_admit_a_second_owner(start, path, tmp_path):
    owner, second = start().own(path, sync_writes=True), start()
    owner.pause()
    stale = shutil.copytree(path / ".owner", tmp_path / "cache")
    owner.resume()
    owner("put('a')")
    second(
        f"setattr(ctypes.c_char_p.in_dll(ctypes.CDLL(None), 'cached'), 'value', k := b'{stale}')"
    )
    with pytest.raises(Refused, match=LOCKED):
        take_over(second, path)
    owner("put('b'), close()")


def test_heartbeat_survives_a_lost_reply_and_a_fork(start, path):
    owner = start().own(path, sync_writes=True)
    owner("imitate(loses_replies=1), put('a')")
    assert owner("os.wait()[1] if os.fork() else (close(), os._exit(0))") == 0
    owner("put('b'), close()")
    assert stored_ids(path) == {"a", "b"}


def test_failover_does_not_wait_within_the_reach_of_flock(start, path):
    owner, guest = (
        start(ignores_flock=0, clock_rate=PATIENT).own(path, share=True) for _ in range(2)
    )
    guest("put('a')")
    owner.kill()
    assert guest("list(orders), db.owner") == (["a"], guest.process.pid)


@pytest.mark.slow
def test_failover_without_flock_waits_for_the_heartbeat(start, path):
    owner, guest = (start().own(path, share=True) for _ in range(2))
    guest("put('a')")
    owner.kill()
    assert guest("list(orders), db.owner") == (["a"], guest.process.pid)


def test_lock_of_a_killed_owner_without_a_heartbeat_must_be_deleted(start, path):
    start(**HOST).own(path).kill()
    second = start()
    with pytest.raises(Refused, match="or this directory is a copy, delete the LOCK file"):
        second.own(path)
    (path / "LOCK").unlink()
    second.own(path)


def test_lock_of_an_earlier_release_is_taken_over(start, path):
    velocity.open(path).close()
    (path / "LOCK").write_text("1 elsewhere synced\n")
    start(clock_rate=PATIENT).own(path)("put('a'), close()")
    assert stored_ids(path) == {"a"}


def replace(lock):
    lock.with_name("other").write_text("1 elsewhere\n")
    lock.with_name("other").replace(lock)


def overwrite(lock):
    lock.write_text("1 elsewhere\n")


@pytest.mark.parametrize("change", [Path.unlink, replace, overwrite])
@pytest.mark.parametrize("mount", [{}, HOST], ids=["sandbox", "host"])
def test_owner_stops_once_its_lock_file_changes(start, path, mount, change):
    owner = start(**mount).own(path, sync_writes=True)
    owner("put('a')")
    change(path / "LOCK")
    lock = contents(path).get("LOCK")
    for call in "put('b')", "close()":
        with pytest.raises(Refused, match=f"{REPLACED}, because its LOCK file was re"):
            owner(call)
    assert contents(path).get("LOCK") == lock
    assert "a" in stored_ids(path)


def test_unsynced_writes_stop_after_the_next_background_sync(path):
    db = velocity.open(path, flush_interval=0.01)
    orders = db.create_collection("orders")
    orders.put("a", {})
    (path / "LOCK").unlink()
    with pytest.raises(velocity.StorageError, match=REPLACED) as caught:
        eventually(lambda: orders.put("b", {}) and False)
    assert caught.value.errno == errno.ESTALE
    with pytest.raises(velocity.StorageError, match=REPLACED):
        db.close()


def test_reader_sees_the_owner_and_leaves_its_lease_alone(start, path):
    owner, reader = start().own(path, sync_writes=True), start(clock_rate=PATIENT)
    owner("put('a')")
    assert reader(f"list((db := velocity.open('{path}', read_only=True))['orders'])") == ["a"]
    assert reader("db.owner") == owner.process.pid
    owner.pause()
    assert reader(f"imitate(clock_rate={HASTY}) or db.owner") is None
    owner.resume()
    owner("put('b'), close()")


@pytest.mark.slow
def test_reader_stops_waiting_for_the_sync_of_a_killed_owner(start, path):
    owner = start().own(path, sync_writes=True, flush_interval=3600)
    owner.send("put('a'), imitate(stops_at=1), put('b')")
    assert owner.stops_before_replying()
    owner.kill()
    assert "a" in start(clock_rate=HASTY)(
        f"list(velocity.open('{path}', read_only=True)['orders'])"
    )


@pytest.mark.slow
def test_owner_opens_and_takes_over_on_a_full_disk(start, tmp_path):
    image = tmp_path / "image"  # on ext4, the lease's directories need blocks
    mount = f"truncate -s 16M {image} && mkfs.ext4 -qF -b 4096 {image} && mount {image} /mnt"
    inside = ["unshare", "--mount", "sh", "-c", f'{mount} && exec "$@"', "sh"]
    if subprocess.run([*inside, "true"], capture_output=True, timeout=DEADLINE).returncode:
        pytest.skip("cannot mount a small file system on this machine")
    image.unlink()
    owner = start(inside, clock_rate=HASTY).own("/mnt/data")
    fill = "os.system('for _ in 1 2; do cat /dev/zero >> /mnt/full; sync -f /mnt; done 2>&-')"
    owner(f"put('a'), put('b'), close(), {fill}")
    assert owner("os.wait()[1] if os.fork() else (own('/mnt/data'), os._exit(0))") == 0
    owner(f"{fill}, own('/mnt/data'), {fill}, orders.delete('a'), close()")
    assert owner.own("/mnt/data")("list(orders)") == ["b"]


def test_repair_refuses_a_directory_with_a_heartbeat(start, path, tmp_path):
    owner, repair = start().own(path), f"velocity.repair('{path}', '{tmp_path}/new').documents"
    owner("put('a')")
    with pytest.raises(Refused, match=LOCKED):
        start(clock_rate=PATIENT)(repair)
    owner.kill()
    assert start(clock_rate=HASTY)(repair) == 1


def test_replaced_restore_leaves_the_directory_to_its_successor(start, path, tmp_path):
    first, second = start().own(tmp_path / "source"), start()
    first(f"put('a'), bool(db.backup('{tmp_path}/backup')), close()")
    restore = f"velocity.restore('{tmp_path}/backup', '{path}')"
    first.send(f"imitate(stops_at=20), {restore}")
    assert first.stops_before_replying()
    second.send(f"imitate(clock_rate={HASTY}, stops_at=30), {restore}")
    assert second.stops_before_replying()
    first.resume()
    assert not first.succeeds()
    second.resume()
    second.reply()
    assert stored_ids(path) == {"a"}


def test_backups_to_one_name_do_not_mix(start, path, tmp_path):
    first, second = start().own(tmp_path / "first"), start().own(tmp_path / "second")
    first("put('first')")
    first(f"(scratch := os.open('{tmp_path}/scratch', os.O_CREAT | os.O_WRONLY))")
    stop = "lambda _: imitate(stops_at=next(once, 0)) or os.ftruncate(scratch, 0)"
    first.send(f"bool((once := iter([1]), db.backup('{tmp_path}/backup', progress={stop})))")
    assert first.stops_before_replying()
    second(f"put('second'), bool(db.backup('{tmp_path}/backup'))")
    first.resume()
    assert not first.succeeds()
    velocity.restore(tmp_path / "backup", path)
    assert stored_ids(path) == {"second"} and not list(tmp_path.glob("*.partial"))


@pytest.mark.slow
def test_replaced_owner_leaves_the_search_index_alone(start, path):
    pytest.importorskip("tantivy")
    old, search = start().own(path), "len(db['notes'].search('word'))"
    schema = {"fields": {"text": {"type": "string", "fulltext": True}}}
    old(f"bool(db.create_collection('notes', schema={schema}).put('a', {{'text': 'word'}}))")
    old.pause()
    assert take_over(start(), path)(search) == 1
    before = os.listdir(path / "search")
    old.resume()
    with pytest.raises(Refused, match=REPLACED):
        old(f"imitate(clock_offset=3), {search}")
    old.finish()
    assert os.listdir(path / "search") == before


@pytest.mark.slow
def test_second_cluster_node_is_refused_and_a_replaced_one_stops(start, path):
    (port,) = free_ports(1)
    settings = {"cluster": {"node_id": "n1", "listen": f"127.0.0.1:{port}"}, "timeout": DEADLINE}
    old, new = start().own(path, **settings), start(clock_rate=PATIENT)
    old("bool(db.create_collection('strong', consistency='strong').put('a', {}))")
    with pytest.raises(Refused, match=LOCKED):
        new.own(path, **settings)
    old.pause()
    journal = path / "journal"  # a whole node cannot start while the paused one has its port
    new(f"imitate(clock_rate={HASTY}), velocity.open('{journal}').close()")
    before = contents(journal)
    old.resume()
    with pytest.raises(Refused, match=REPLACED):
        old("imitate(clock_offset=3), bool(db['strong'].put('late', {}))")
    assert contents(journal) == before
