"""velocity.copy of an idle source: what it keeps, rejects, resumes and verifies."""

import random
import threading
import time
from contextlib import ExitStack
from datetime import UTC

import pytest

import velocity
from examples.sqlite_backend.velocity_sqlite import SQLiteBackend
from support.copying import MARKER, ODD, churn, contents, documents, fill, interrupt
from velocity._core.engine import make_documents
from velocity._core.usage import unchecked
from velocity.py.embedded.metadata import QUEUE_RULES, read_metadata
from velocity.py.tools.copying import mirror, pages, writer


def test_between_directories_and_servers(source, target, tmp_path):
    with velocity.serve(target, "127.0.0.1:0") as server:
        [address] = server.addresses
        report = velocity.copy(source, tmp_path / "first")
        assert report == velocity.CopyReport(["things", "users"], 26, 26)
        velocity.copy(str(tmp_path / "first"), address)
        velocity.copy(f"velocity://{address}", tmp_path / "second")
    with velocity.open(tmp_path / "second") as last:
        assert contents(last) == contents(target) == contents(source)


def test_options_select_collections_and_levels(source, target):
    target.create_collection("things").put("own", {})
    velocity.copy(source, target, collections=["users"], unsharded=["users"], consistency="quorum")
    assert documents(target["users"]) == documents(source["users"])
    assert target["users"].consistency == "quorum" and list(target["things"]) == ["own"]


def test_progress(source, target, monkeypatch):
    monkeypatch.setattr(mirror, "STEP", 0)
    monkeypatch.setattr(pages, "PAGE_FIRST", 2)
    states = []
    velocity.copy(source, target, collections=["things"], progress=states.append)
    assert [(each.phase, each.documents, each.total) for each in states] == [
        *(("copying", count, 6) for count in (2, 6)),
        *(("verifying", count, 6) for count in (2, 6)),
    ]
    assert documents(target["things"]) == documents(source["things"])


@pytest.mark.parametrize("change", [3, -3])
def test_progress_ends_at_its_total_if_the_source_changes(source, target, change, monkeypatch):
    monkeypatch.setattr(mirror, "STEP", 0)
    monkeypatch.setattr(pages, "PAGE_FIRST", 2)
    states = []

    def progress(state):
        if not states:
            source["users"].put_many((f"z{n}", {"seat": 50 + n}) for n in range(change))
            source["users"].delete_many(f"u{9 - n}" for n in range(-change))
        states.append(state)

    velocity.copy(source, target, collections=["users"], progress=progress)
    assert all(each.documents <= each.total for each in states)
    last = {each.phase: (each.documents, each.total) for each in states}
    assert last == dict.fromkeys(["copying", "verifying"], (20 + change, 20 + change))


# --- rejections ---


@pytest.mark.parametrize(
    ("options", "error", "message"),
    [
        ({"collections": "users"}, velocity.ConfigError, "list of collection names"),
        ({"collections": ["user"]}, velocity.NotFoundError, "Did you mean 'users'"),
        ({"unsharded": ["jobs"]}, velocity.NotFoundError, "'jobs' does not exist"),
        ({"collections": [], "unsharded": ["users"]}, velocity.ConfigError, "among the copied"),
        ({"consistency": "firm"}, velocity.ConfigError, "consistency"),
        ({"follow": True}, velocity.ConfigError, "passed together"),
        ({"stop": threading.Event()}, velocity.ConfigError, "passed together"),
        ({"parallel": 0}, velocity.ConfigError, "from 1 to 64, got 0"),
        ({"parallel": "2"}, velocity.ConfigError, "must be an integer"),
        ({"progress": True}, velocity.ConfigError, "must be a function"),
    ],
)
def test_invalid_arguments(source, target, options, error, message):
    with pytest.raises(error, match=message):
        velocity.copy(source, target, **options)
    assert list(target) == []


def test_a_missing_source_creates_nothing(tmp_path):
    with pytest.raises(velocity.NotFoundError):
        velocity.copy(tmp_path / "absent", tmp_path / "new")
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    "occupy",
    [
        lambda db: db.create_collection("users").put("own", {}),
        lambda db: db.create_collection("users").create_index("own"),
        lambda db: db.create_collection("users", consistency="strong"),
    ],
)
def test_an_occupied_target_is_rejected_unless_overwritten(source, target, occupy):
    occupy(target)
    before = contents(target)
    with pytest.raises(velocity.ConfigError, match="'users' of the target.*overwrite=True"):
        velocity.copy(source, target)
    assert contents(target) == before
    velocity.copy(source, target, overwrite=True)
    assert contents(target) == contents(source)


def test_a_finished_copy_is_protected_once_it_differs(source, target):
    velocity.copy(source, target)
    assert velocity.copy(source, target).written == 0
    target["users"].update("u1", {"role": "live"})
    with pytest.raises(velocity.ConfigError, match="other documents"):
        velocity.copy(source, target)
    assert target["users"]["u1"]["role"] == "live" and MARKER not in target


def test_an_unfinished_copy_belongs_to_its_source(source, target):
    interrupt(source, target)
    with velocity.open() as other:
        with pytest.raises(velocity.ConfigError, match="source is the target of an unfinished"):
            velocity.copy(target, other)
        other.create_collection("users")
        with pytest.raises(velocity.ConfigError, match="unfinished copy from memory"):
            velocity.copy(other, target)
        other.drop_collection("users")
        other.create_collection("own")
        velocity.copy(other, target)
    assert list(target[MARKER]) == ["things", "users"]


def test_the_same_database_is_rejected(tmp_path):
    path = tmp_path / "data"
    with ExitStack() as stack:
        db = stack.enter_context(velocity.open(path))
        fill(db)
        before = contents(db)
        (tmp_path / "link").symlink_to(path)
        one, other = stack.enter_context(velocity.serve(db, *["127.0.0.1:0"] * 2)).addresses
        ends = [(db, db), (path, tmp_path / "link"), (path, db), (path, one), (one, other)]
        for source, target in ends:
            with pytest.raises(velocity.ConfigError, match="must be different databases"):
                velocity.copy(source, target, overwrite=True, consistency="eventual")
            assert contents(db) == before


def test_a_read_only_target_is_rejected(source, tmp_path):
    velocity.open(tmp_path).close()
    with velocity.open(tmp_path, read_only=True) as target:
        with pytest.raises(velocity.ConfigError, match="must be writable"):
            velocity.copy(source, target)


# --- resuming ---


def test_a_resumed_copy_writes_only_the_differences(source, target):
    interrupt(source, target)
    source["users"].delete("u1")
    source["things"].put("new", {})
    assert velocity.copy(source, target) == velocity.CopyReport(["things", "users"], 26, 2, 1)
    assert contents(target) == contents(source)


@pytest.mark.parametrize("id", ["u1", "order"])
def test_resuming_does_not_revert_the_writes_of_others(source, target, id):
    interrupt(source, target)
    target["users"].put(id, {"seat": 99})
    source["things"].put("new", {})
    before = contents(target)
    with pytest.raises(velocity.ConfigError, match=f"written after.*'{id}'.*overwrite=True"):
        velocity.copy(source, target)
    assert contents(target) == before
    assert velocity.copy(source, target, overwrite=True).deleted == (id == "order")
    assert contents(target) == contents(source)


def test_resuming_recognizes_its_own_writes_if_the_clock_of_the_source_is_ahead(source, target):
    later = time.time_ns() + 3600 * 10**9
    source._backend.load(source["things"], make_documents([("early", {}, 1, later, later, 0)]))
    interrupt(source, target)
    interrupt(source, target)
    source["things"].delete("early")
    assert velocity.copy(source, target).deleted == 1


@pytest.mark.parametrize("seed", range(5))
def test_resuming_after_unique_values_have_moved(source, target, seed, monkeypatch):
    monkeypatch.setattr(pages, "PAGE_FIRST", 1 + 2 * seed)
    monkeypatch.setattr(pages, "PAGE_MAX", 1 + 2 * seed)
    monkeypatch.setattr(writer, "SPLITS_MAX", seed)
    monkeypatch.setattr(mirror, "PENDING_MAX", 2 if seed % 2 else 100)
    interrupt(source, target)
    rng = random.Random(seed)
    for _ in range(100):
        churn(source, rng)
    velocity.copy(source, target)
    assert contents(target) == contents(source)


def test_resuming_after_definitions_have_changed(source, target):
    source.create_collection("dropped").put("a", {})
    source.create_collection("recreated").put("a", {})
    interrupt(source, target)
    source.drop_collection("dropped")
    source.drop_collection("recreated")
    source.create_collection("recreated", consistency="strong").put("b", {})
    source["users"].update_where({}, {"$rename": {"seat": "place"}, "$set": {"seat2": 1}})
    place = {"type": "int", "required": True, "unique": True}
    source["users"].evolve({"fields": {"place": place, "new": {"type": "int", "default": 1}}})
    source["things"].drop_index("by_kind")
    source["things"].create_index("size", name="by_kind")
    velocity.copy(source, target)
    assert contents(target) == contents(source)


def test_a_newer_run_stops_an_older_one(source, target):
    with pytest.raises(velocity.ConflictError, match="another copy has taken over"):
        velocity.copy(source, target, progress=lambda state: interrupt(source, target))


# --- verification ---

SHIFTED = ODD | {"at": ODD["at"].astimezone(UTC)}
DIFFERENCES = {
    "missing": ({"expires": 1}, "is missing"),
    "extra": ({"id": "extra"}, "is not in the source"),
    "version": ({"version": 2}, "has version 2 instead of 1"),
    "created": ({"created": 5}, "time"),
    "modified": ({"modified": 5}, "time"),
    "expiry": ({"expires": 2**62}, "time"),
    "type": ({"fields": ODD | {"z": [1.0, *ODD["z"][1:]]}}, "different fields"),
    "order": ({"fields": dict(reversed(ODD.items()))}, "different fields"),
    "time zone": ({"fields": SHIFTED}, "different fields"),
}


@pytest.mark.parametrize("kind", DIFFERENCES)
def test_verification_finds_a_difference(source, target, kind):
    change, message = DIFFERENCES[kind]
    times = dict(zip(["created", "modified", "expires"], source["things"]["a"]._times))
    record = {"id": "a", "fields": ODD, "version": 1, **times} | change

    def inject(state):
        if (state.phase, state.collection) == ("copying", "users"):
            target._backend.load(target["things"], make_documents([tuple(record.values())]))

    with pytest.raises(velocity.ConflictError, match=f"'things' failed: document .*{message}"):
        velocity.copy(source, target, progress=inject)
    assert velocity.copy(source, target).written == 1
    assert contents(target) == contents(source)


@pytest.mark.parametrize("id", ["000", "003", "004", "011", "012", "099", "100"])
def test_verification_finds_a_difference_on_any_page(target, id, monkeypatch):
    monkeypatch.setattr(pages, "PAGE_FIRST", 4)

    def inject(state):
        if state.phase == "copying":
            target["a"].put(id, {})

    with velocity.open() as source:
        source.create_collection("a").put_many((f"{n:03}", {}) for n in range(100))
        with pytest.raises(velocity.ConflictError, match=f"document '{id}'"):
            velocity.copy(source, target, progress=inject)
        report = velocity.copy(source, target, overwrite=True)
        assert report == velocity.CopyReport(["a"], 100, 1, int(id == "100"))


@pytest.mark.slow
def test_documents_at_the_limits(target):
    deep = {}
    for _ in range(126):
        deep = {"a": deep}
    with velocity.open() as source:
        source.create_collection("a").put_many(
            [("deep", deep), ("z", {"x": bytes((16 << 20) - 32)})]
        )
        assert velocity.copy(source, target).documents == 2


@pytest.mark.parametrize(
    "change",
    [
        lambda source, target: target["things"].drop_index("by_kind"),
        lambda source, target: source["things"].evolve({"fields": {"n": "int"}}),
        lambda source, target: source.create_collection("later"),
    ],
)
def test_verification_finds_a_changed_definition(source, target, change):
    def inject(state):
        if (state.phase, state.collection) == ("verifying", "users"):
            change(source, target)

    with pytest.raises(velocity.ConflictError, match="indexes differ|created or dropped"):
        velocity.copy(source, target, progress=inject)


def test_documents_may_expire_during_the_copy(source, target):
    leases = source.create_collection("leases")
    for n in range(300):
        leases.put(str(n), {}, ttl=0.0001 * (n + 1))
    velocity.copy(source, target)


@pytest.mark.parametrize("is_served", [False, True])
@pytest.mark.parametrize("follow", [False, True])
def test_the_rules_of_a_queue_are_protected_in_the_target(source, target, is_served, follow):
    def pause(state=None):
        if state is None or state.phase == "following":
            source.queue("ruled").pause()
            stop.set()

    stop = threading.Event()
    for name in ("ruled", "plain"):
        source.queue(name).put(0)
    if not follow:
        pause()
    options = {"follow": True, "stop": stop, "progress": pause} if follow else {}
    with velocity.serve(target, "127.0.0.1:0") as server:
        velocity.copy(source, server.addresses[0] if is_served else target, **options)
    assert [name for name in target if QUEUE_RULES in read_metadata(target[name])] == ["ruled"]
    assert contents(target) == contents(source) and target.queue("ruled").claim() is None


def test_the_jobs_of_a_queue_can_move_to_a_backend_without_rules(source, tmp_path):
    queue = source.queue("ruled")
    queue.configure(lease=5)
    queue.put(1)
    velocity.backend.register_backend("sqlite", SQLiteBackend)
    with velocity.connect(f"sqlite://{tmp_path}/target.db") as target:
        with pytest.raises(velocity.ConfigError, match=r"queue\.jobs\.export_file"):
            velocity.copy(source, target)
        assert "ruled" not in target
        queue.jobs.export_file(path := tmp_path / "jobs.jsonl")
        target.create_collection("ruled").import_file(path)
        assert target.queue("ruled").claim().body == 1


def test_a_stored_wildcard_index_is_kept(source, target):
    unchecked(source["things"].create_index, "$**")  # as a stored Raft entry does
    velocity.copy(source, target)
    assert contents(target) == contents(source)
