"""The adapter's life cycle, and properties that all of its methods share."""

import inspect
from pathlib import Path

import pytest

from support.colonyos.records import belongings, fill_colony
from support.threads import run_threads
from velocity import (
    Config,
    ConfigError,
    Consistency,
    ConsistencyError,
    DatabaseClosedError,
    SchemaError,
    VelocityDB,
    connect,
    serve,
)
from velocity.py import colonyos
from velocity.py.colonyos import (
    FAILED,
    RUNNING,
    SUCCESS,
    Attribute,
    Colony,
    ColonyOSAdapter,
    Conditions,
    FunctionSpec,
    Process,
    User,
)
from velocity.py.colonyos.storage.collections import LAYOUTS, SITE_LEVELS

METHODS = sorted(
    name
    for name, _ in inspect.getmembers(ColonyOSAdapter, inspect.isfunction)
    if not name.startswith("_")
)


def required(name):
    """The names of a method's required parameters."""
    parameters = list(inspect.signature(getattr(ColonyOSAdapter, name)).parameters.values())[1:]
    return [each.name for each in parameters if each.default is each.empty]


WITH_ARGUMENTS = [name for name in METHODS if required(name) and name != "lock"]


@pytest.fixture
def config(tmp_path):
    return Config(data_dir=str(tmp_path / "d"), storage_mode="persistent")


@pytest.fixture(scope="module")
def closed():
    adapter = ColonyOSAdapter(Config(storage_mode="memory-only"))
    adapter.close()
    return adapter


@pytest.fixture(scope="module")
def filled():
    """An adapter with records of every kind. Tests must not modify it."""
    with ColonyOSAdapter(Config(storage_mode="memory-only")) as adapter:
        fill_colony(adapter, "c")
        yield adapter


@pytest.mark.parametrize("name", [name for name in METHODS if name != "close"])
def test_every_method_raises_after_close(closed, name):
    with pytest.raises(DatabaseClosedError, match="closed"):
        getattr(closed, name)(*(None for _ in required(name)))


@pytest.mark.parametrize("name", WITH_ARGUMENTS)
@pytest.mark.parametrize("bad", [None, object(), b"x"], ids=["None", "object", "bytes"])
def test_every_method_rejects_wrong_types(filled, name, bad):
    before = belongings(filled, "c")
    with pytest.raises(SchemaError):
        getattr(filled, name)(*(bad for _ in required(name)))
    assert belongings(filled, "c") == before


def test_method_names_are_unique_across_base_classes():
    owners: dict[str, list[str]] = {}
    for group in ColonyOSAdapter.__bases__:
        for name in vars(group):
            if not name.startswith("__"):
                owners.setdefault(name, []).append(group.__name__)
    assert {name: groups for name, groups in owners.items() if len(groups) > 1} == {}


def test_open_creates_collections_from_layouts(adapter):
    db = adapter._data.db
    assert set(db.list_collections()) == set(LAYOUTS)
    for name, layout in LAYOUTS.items():
        collection = db[name]
        assert collection.consistency is layout.level
        made = {(i.name, tuple(i.fields), i.unique, str(i.where)) for i in collection.indexes}
        wanted = {(i.name, i.fields, i.unique, str(i.where)) for i in layout.indexes}
        assert made == wanted
        assert collection.schema is not None
        with pytest.raises(SchemaError):
            collection.insert("a", {next(iter(layout.fields)): object()})


def test_reopen_keeps_data(config):
    with ColonyOSAdapter(config) as adapter:
        adapter.add_colony(Colony("1", "c"))
        adapter.add_user(User("c", "2", "u"))
        adapter.set_server_id("", "server")
    for _ in range(2):
        with ColonyOSAdapter(config) as adapter:
            assert adapter.get_colonies() == [Colony("1", "c")]
            assert adapter.get_user_by_id("c", "2").name == "u"
            assert adapter.get_server_id() == "server"
            adapter.initialize()
            assert adapter.count_users() == 1


def test_insertion_order_continues_after_reopen(config):
    added = []
    for round in range(3):
        with ColonyOSAdapter(config) as adapter:
            for name in ("z", "a"):
                added.append(f"{name}{round}")
                adapter.add_user(User("c", "", added[-1]))
            assert [each.name for each in adapter.get_users()] == added


def test_adapters_on_same_directory_share_data(config):
    with ColonyOSAdapter(config) as one, ColonyOSAdapter(config) as two:
        one.add_user(User("c", "1", "u"))
        assert two.get_user_by_id("c", "1").name == "u"


def test_initialize_creates_missing_collections_and_indexes(adapter):
    db = adapter._data.db
    db["users"].drop_index("name")
    db.drop_collection("crons")
    adapter.initialize()
    assert set(db.list_collections()) == set(LAYOUTS)
    assert {each.name for each in db["users"].indexes} == {"name", "id", "colony"}
    assert adapter.get_cron_by_id("c") is None
    adapter.initialize()


def test_close_leaves_passed_database_open():
    with VelocityDB() as db:
        db.create_collection("mine").insert("a", {"n": 1})
        with ColonyOSAdapter(db) as adapter:
            adapter.add_colony(Colony("1", "c"))
            adapter.drop()
            adapter.add_colony(Colony("2", "d"))
        with pytest.raises(DatabaseClosedError):
            adapter.get_colonies()
        assert not db.closed
        assert db["mine"]["a"]["n"] == 1
        with ColonyOSAdapter(db) as again:
            assert again.get_colonies() == [Colony("2", "d")]


def test_adapters_on_same_database_share_data_and_close_independently():
    with VelocityDB() as db, ColonyOSAdapter(db) as one, ColonyOSAdapter(db) as two:
        one.add_user(User("c", "1", "a"))
        two.add_user(User("c", "2", "b"))
        assert one.get_users() == two.get_users()
        one.close()
        assert two.count_users() == 2


def test_adapters_on_same_database_share_insertion_order():
    with VelocityDB(Config(storage_mode="memory-only")) as db:
        adapters = [ColonyOSAdapter(db), ColonyOSAdapter(db)]
        for number in range(6):
            adapters[number % 2].add_user(User("c", "", str(number)))
        assert [each.name for each in adapters[0].get_users()] == list("012345")


def test_attribute_state_follows_claim_by_another_adapter():
    with VelocityDB(Config(storage_mode="memory-only")) as db:
        first, second = ColonyOSAdapter(db), ColonyOSAdapter(db)
        spec = FunctionSpec(env={"k": "v"}, conditions=Conditions("c", executortype="t"))
        for adds, claims in ((first, second), (second, first)):
            process = Process.create(spec)
            adds.add_process(process)
            assert claims.select_and_assign("c", "1", "e", "t", "").processid == process.processid
            assert [each.state for each in adds.get_attributes(process.processid)] == [RUNNING]


def test_attribute_state_follows_claim_by_another_client(tmp_path):
    """Each client has its own block of sequence numbers, so a later number may be lower."""
    with (
        VelocityDB() as db,
        serve(db, f"unix:{tmp_path}/socket") as server,
        connect(*server.addresses) as client,
    ):
        first, second = ColonyOSAdapter(db), ColonyOSAdapter(client)
        spec = FunctionSpec(env={"k": "v"}, conditions=Conditions("c", executortype="t"))
        for adds, claims in ((first, second), (second, first)):
            process = Process.create(spec)
            adds.add_process(process)
            id = claims.select_and_assign("c", "1", "e", "t", "").processid
            adds.add_attribute(Attribute(targetid=id, key="late", state=FAILED))
            assert {each.key: each.state for each in adds.get_attributes(id)} == {
                "k": RUNNING,
                "late": FAILED,
            }
            claims.mark_successful(id)
            assert [each.state for each in adds.get_attributes(id)] == [SUCCESS, SUCCESS]


def test_client_of_a_server_submits_and_assigns(tmp_path):
    with (
        VelocityDB() as db,
        serve(db, f"unix:{tmp_path}/socket") as server,
        connect(*server.addresses) as client,
    ):
        adapter = ColonyOSAdapter(client)
        adapter.add_executor(colonyos.Executor("e", "t", "e", "c"))
        spec = FunctionSpec(nodename="n", conditions=Conditions("c", executortype="t"))
        workflow = colonyos.WorkflowSpec(functionspecs=[spec])
        adapter.add_cron(
            colonyos.Cron("cron", colonyname="c", interval=9, workflowspec=workflow.to_json())
        )
        adapter.add_process(Process.create(spec))
        adapter.add_workflow("c", workflow)
        adapter.run_cron("cron")
        for _ in range(3):
            adapter.close_successful(adapter.assign_process("c", "e").processid, executor_id="e")
        assert adapter.count_successful_processes() == 3


def test_default_adapter_opens_the_collections_of_a_server():
    with VelocityDB() as db:
        ColonyOSAdapter(db, consistency=SITE_LEVELS).add_log("p", "c", "e", 0, "m")
        assert ColonyOSAdapter(db).count_logs("c") == 1


def test_adapter_on_closed_database_raises():
    db = VelocityDB()
    with ColonyOSAdapter(db) as adapter:
        db.close()
        with pytest.raises(DatabaseClosedError):
            adapter.get_colonies()
    with pytest.raises(DatabaseClosedError):
        ColonyOSAdapter(db)


def test_closing_is_idempotent(config):
    adapter = ColonyOSAdapter(config)
    adapter.close()
    adapter.close()
    with pytest.raises(DatabaseClosedError):
        adapter.initialize()
    with pytest.raises(DatabaseClosedError):
        with adapter:
            pass


def test_context_manager_closes_on_exception(config):
    with pytest.raises(ZeroDivisionError):
        with ColonyOSAdapter(config) as adapter:
            1 / 0  # noqa: B018
    with pytest.raises(DatabaseClosedError):
        adapter.get_colonies()


def test_consistency_levels_can_be_overridden():
    chosen = {"logs": Consistency.LOCAL, "files": "strong"}
    with VelocityDB() as db, ColonyOSAdapter(db, consistency=chosen):
        assert db["logs"].consistency is Consistency.LOCAL
        assert db["files"].consistency is Consistency.STRONG
        assert db["users"].consistency is LAYOUTS["users"].level


@pytest.mark.parametrize(
    ("chosen", "text"),
    [
        ({"log": "local"}, "unknown ColonyOS collection 'log'. Did you mean 'logs'"),
        ({"logs": "weak"}, "'logs' must be one of .*eventual.*, got 'weak'"),
        ({"logs": None}, "'logs' must be one of .*, got None"),
    ],
)
def test_invalid_consistency_settings_are_rejected(config, chosen, text):
    with pytest.raises(ConfigError, match=text):
        ColonyOSAdapter(config, consistency=chosen)
    ColonyOSAdapter(config).close()  # nothing was left open


def test_consistency_level_cannot_change_on_reopen(config):
    ColonyOSAdapter(config, consistency={"logs": "local"}).close()
    with pytest.raises(ConsistencyError, match="logs") as caught:
        ColonyOSAdapter(config)
    with ColonyOSAdapter(config, consistency={"logs": "local"}) as adapter:
        assert adapter._data.logs.consistency is Consistency.LOCAL
    del caught  # kept the failed adapter alive: it closed its database without garbage collection


def test_adapters_can_open_one_database_concurrently():
    with VelocityDB() as db:

        def work(number):
            with ColonyOSAdapter(db) as adapter:
                adapter.add_user(User("c", str(number), f"u{number}"))

        run_threads(work, 8)
        with ColonyOSAdapter(db) as adapter:
            assert {each.name for each in adapter.get_users()} == {f"u{n}" for n in range(8)}


def test_docs_list_each_collection_with_its_consistency_level():
    page = (Path(__file__).parents[2] / "docs/colonyos/adapter.md").read_text(encoding="utf-8")
    rows = [f"| `{name}` | {each.purpose} | {each.level.value} |" for name, each in LAYOUTS.items()]
    assert "\n".join(rows) in page


def test_db_property_returns_database_until_closed():
    with VelocityDB() as db, ColonyOSAdapter(db) as adapter:
        assert adapter.db is db
        adapter.close()
        with pytest.raises(DatabaseClosedError):
            _ = adapter.db
