"""A valid use of each method and property of each class of velocity.aio.

The names come from the method table and the classes. A method with required arguments fails until
they are listed here.
"""

import asyncio
import contextlib
import inspect
import os
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from velocity import BatchOperation, Query, Schema, aio
from velocity._core.usage import PymongoRemedies
from velocity.py.api.methods import METHODS, Target
from velocity.py.config.settings import NAME_LEASE

FILTER, UPDATE, PIPELINE = {"n": 1}, {"$inc": {"n": 1}}, [{"$match": {"n": 1}}]
LIBRARIES = {
    "column": "numpy",
    "to_arrow": "pyarrow",
    "put_arrow": "pyarrow",
    "to_pandas": "pandas",
}
PROTOCOLS = {"__aenter__", "__aiter__", "__getitem__", "__repr__"}


@dataclass
class Item:
    n: int = 1
    text: str = "word"


class Scene(contextlib.AsyncExitStack):
    """Makes the objects of one case, around a new collection with the documents a, b and c."""

    def __init__(self, db: aio.AsyncVelocityDB, directory: Path) -> None:
        super().__init__()
        self.db, self.directory, self.name = db, directory, f"c{uuid4().hex}"

    async def collection(self) -> aio.AsyncCollection:
        collection = await self.db.create_collection(self.name)
        await collection.put_many({id: vars(Item()) for id in "abc"})
        return collection

    async def typed(self) -> aio.AsyncTypedCollection[Item]:
        await self.collection()
        return await self.db.collection(self.name, Item)

    async def database(self) -> aio.AsyncVelocityDB:
        await self.collection()
        await asyncio.sleep(2 * NAME_LEASE)  # a client must then look up the name again
        return self.db

    async def transaction(self) -> aio.AsyncTransaction:
        await self.collection()
        tx = self.db.transaction()
        await tx.put(self.name, "written", {})
        return tx

    async def typed_transaction(self) -> aio.AsyncTypedTransaction[Item]:
        return (await self.typed()).in_transaction(self.db.transaction())

    async def snapshot(self) -> aio.AsyncSnapshot:
        await self.collection()
        return await self.enter_async_context(self.db.snapshot())

    async def cursor(self) -> aio.AsyncCursor[Any]:
        return await self.enter_async_context((await self.collection()).cursor(batch_size=1))

    async def watch(self) -> aio.AsyncWatch:
        return await self._watch_with_event(await self.collection())

    async def typed_watch(self) -> aio.AsyncTypedWatch[Item]:
        return await self._watch_with_event(await self.typed())

    async def _watch_with_event(self, collection: Any) -> Any:
        watch = await self.enter_async_context(collection.watch())
        await collection.update("a", UPDATE)
        return watch

    async def queue(self) -> aio.AsyncQueue:
        queue = await self.db.queue(f"{self.name}_jobs", lease=3600)
        await queue.put("body", id="a")
        return queue

    async def job(self) -> aio.AsyncJob:
        return await (await self.queue()).claim()

    async def lock(self) -> aio.AsyncLock:
        return self.db.lock(self.name, lease=3600)


SUBJECTS = {
    aio.AsyncCollection: Scene.collection,
    aio.AsyncTypedCollection: Scene.typed,
    aio.AsyncVelocityDB: Scene.database,
    aio.AsyncTransaction: Scene.transaction,
    aio.AsyncTypedTransaction: Scene.typed_transaction,
    aio.AsyncSnapshot: Scene.snapshot,
    aio.AsyncCursor: Scene.cursor,
    aio.AsyncWatch: Scene.watch,
    aio.AsyncTypedWatch: Scene.typed_watch,
    aio.AsyncQueue: Scene.queue,
    aio.AsyncJob: Scene.job,
    aio.AsyncLock: Scene.lock,
}
TARGETS = {
    aio.AsyncCollection: Target.COLLECTION,
    aio.AsyncTypedCollection: Target.COLLECTION,
    aio.AsyncVelocityDB: Target.DATABASE,
}


def names_of(kind: type) -> list[str]:
    table = (each for each in METHODS.values() if each.target is TARGETS.get(kind))
    names = {each.name for each in table if not each.internal} | set(dir(kind))
    names -= {*vars(PymongoRemedies)}
    return sorted({name for name in names if name[0] != "_"} | (PROTOCOLS & set(dir(kind))))


def _collection_arguments(name: str, value: Any) -> tuple[Any, ...]:
    library = pytest.importorskip(LIBRARIES[name]) if name in LIBRARIES else None
    if name == "put_arrow":
        return (library.table({"_id": ["new"], "n": [1]}),)
    groups = {
        "get delete pop contains": ("a",),
        "get_many delete_many": (["a", "b"],),
        "add": (value,),
        "add_many": ([value],),
        "insert put setdefault": ("new", value),
        "insert_many put_many": ({"new": value},),
        "replace": ("a", value),
        "update": ("a", UPDATE),
        "compare_and_swap": ("a", FILTER, value),
        "find find_one count explain cursor find_one_and_delete delete_where": (FILTER,),
        "find_one_and_update update_where": (FILTER, UPDATE),
        "aggregate aggregate_cursor": (PIPELINE,),
        "distinct column create_index": ("n",),
        "drop_index": ("by_n",),
        "search": ("word", ["text"]),
        "evolve": (None,),
        "export_file": ("/dev/null",),
        "import_file": (os.devnull,),
        "migrate_types": ({"n": "decimal"},),
    }
    return next((args for names, args in groups.items() if name in names.split()), ())


async def _arguments(scene: Scene, subject: Any, name: str) -> tuple[Any, ...]:
    """Prepare the state that a call needs, and return its arguments."""
    own, operations = scene.name, [BatchOperation("delete", scene.name, id="a")]
    match subject, name:
        case aio.AsyncQueue(), "job":
            return ((await subject.claim()).receipt,)
        case aio.AsyncQueue(), "wait" | "revive":
            await (await subject.claim()).fail()
            return ("a",)
        case aio.AsyncQueue(), "put" | "get" | "cancel" | "unschedule":
            return ("a",)
        case aio.AsyncQueue(), "put_many":
            return (["body"],)
        case aio.AsyncQueue(), "done_many":
            return (await subject.claim_many(2),)
        case _, "claim_many" | "fetchmany":
            return (2,)
        case aio.AsyncLock(), _ if name not in ("acquire", "__aenter__"):
            await subject.acquire()
        case aio.AsyncTransaction(), "enqueue":
            return await scene.queue(), "body"
        case aio.AsyncTransaction(), "done":
            return (await scene.job(),)
        case _, "in_transaction":
            return (scene.db.transaction(),)
        case _, "collection" | "drop_collection" | "lock" | "__getitem__":
            return (own,)
        case _, "create_collection" | "queue":
            return (f"{own}_new",)
        case _, "rename_collection":
            return own, f"{own}_new"
        case _, "batch":
            return (operations,)
        case _, "transact":
            return [], operations
        case _, "run_transaction":
            return (lambda tx: tx.update(own, "a", UPDATE),)
        case _, "query":
            return (Query(own),)
        case _, "backup":
            return (scene.directory / own,)
        case _, "search":
            schema = Schema(own).add_field("n", "int").add_field("text", "string", fulltext=True)
            await scene.db.evolve(own, schema)
        case _, "drop_index" | "find" | "find_one" | "count":
            await scene.db.create_index(own, "n", name="by_n")
    is_typed = isinstance(subject, (aio.AsyncTypedCollection, aio.AsyncTypedTransaction))
    arguments = _collection_arguments(name, Item() if is_typed else vars(Item()))
    member = getattr(type(subject), name)
    by_name = callable(member) and "collection" in inspect.signature(member).parameters
    return (own, *arguments) if by_name else arguments


async def prepare(scene: Scene, kind: type, name: str) -> Callable[[], Any]:
    """Return a function that makes the call. Pass its result to `finish`."""
    subject = await SUBJECTS[kind](scene)
    if name == "memoize":
        return subject.memoize(_constant, collection=scene.name)
    if name == "schedule":
        return lambda: subject.schedule("hourly", "body", every=3600)
    if name == "work":
        return lambda: _work_once(subject)
    arguments = await _arguments(scene, subject, name)
    if name == "__aenter__":
        return lambda: _enter_and_exit(subject)
    if name == "__aiter__" and kind in (aio.AsyncWatch, aio.AsyncTypedWatch):
        return lambda: anext(aiter(subject))
    if not callable(getattr(kind, name)):
        return lambda: getattr(subject, name)
    return lambda: getattr(subject, name)(*arguments)


async def finish(result: Any) -> None:
    """Await a result, or read it to its end."""
    if isinstance(result, (aio.AsyncWatch, aio.AsyncTypedWatch)):
        async with result:
            assert await result.next(0.001) is None
    elif isinstance(result, aio.AsyncSnapshot):
        await _enter_and_exit(result)
    elif isinstance(result, AsyncIterator):
        assert [each async for each in result]
    elif inspect.isawaitable(result):
        await result


async def _enter_and_exit(subject: Any) -> None:
    async with subject:
        pass


async def _work_once(queue: aio.AsyncQueue) -> None:
    async def handle(job: aio.AsyncJob) -> None:
        stop.set()

    stop = asyncio.Event()
    await queue.work(handle, stop=stop, signals=False)


async def _constant() -> int:
    return 1
