"""Changes a collection's schema and indexes while other threads and processes write to it.

One caller at a time holds the collection's lease and runs a SchemaChangeJob. The others wait until
their change has been made or rejected, or until they get the lease.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache, partial
from typing import TYPE_CHECKING

from velocity._core.engine import CollectionBase
from velocity._core.errors import NotFoundError, UnavailableError
from velocity._core.limits import unlimited
from velocity.py.api.backend import unsupported
from velocity.py.api.collection import Collection
from velocity.py.api.writes.attempts import Attempts
from velocity.py.api.writes.outcomes import add_progress, preparing
from velocity.py.embedded import evolve
from velocity.py.embedded.metadata import Metadata, read_metadata, unpack
from velocity.py.external.leases import LeaseLost, State
from velocity.py.external.pending import FILLING, metadata_of, packed_definition
from velocity.py.external.rejections import Waiter, sharing_rejection
from velocity.py.external.schema_changes import SchemaChangeJob
from velocity.py.external.stage import Stage

if TYPE_CHECKING:
    from velocity.py.external.backend import StorageBackend

EVOLVE = "evolve"
_UNFILLED = "The schema was changed. Repeat the call to fill in its defaults"


def check_supported(backend: StorageBackend, metadata: Metadata) -> None:
    """Raise ConfigError for a definition that the backend would not enforce."""
    unique = any(index["unique"] for index in metadata.get("indexes", ()))
    if unique and not backend.capabilities.unique_indexes:
        raise unsupported("unique indexes")


def run_job(
    backend: StorageBackend,
    collection: Collection,
    call: str,
    work: Callable[[SchemaChangeJob], bool],
    is_needed: Callable[[State | None], bool] = lambda _: True,
) -> None:
    """Repeat `work` under the collection's lease until it returns True, or is not needed."""
    attempts = Attempts(call, cause="concurrent writes or changes of the definition")
    while attempts.begin():
        job = backend._job_type(backend, collection, call)
        with suppress(LeaseLost), job.lease:
            with preparing():
                if not job.acquire(is_needed):
                    return
                job.settle()
            while not work(job):
                attempts.begin()
                with preparing():
                    job.lease.renew()
            return


def alter(
    backend: StorageBackend,
    collection: Collection,
    call: str,
    change: Callable[[CollectionBase], None],
    check: bool = True,
) -> None:
    """Store the definition that `change` gives an empty copy of the collection.

    `check` is whether existing documents could violate it.
    """
    is_installed, waiter = False, Waiter()

    @lru_cache(maxsize=1)
    def changed(old: bytes) -> bytes:
        with Stage() as stage:
            staged = stage.collection(collection.name, old)
            change(staged)
            new = packed_definition(read_metadata(staged))
        check_supported(backend, unpack(new))
        return new

    def is_needed(lease: State | None) -> bool:
        metadata = metadata_of(backend.entry_of(collection))
        if is_installed:
            return FILLING in metadata
        old = packed_definition(metadata)
        waiter.raise_if_rejected(lease, partial(changed, old))
        is_unfinished = lease is not None and lease["call"] == call
        return is_unfinished or changed(old) != old or (call == EVOLVE and FILLING in metadata)

    def install(job: SchemaChangeJob) -> bool:
        old = packed_definition(job.metadata())
        if (new := changed(old)) == old:
            job.withdraw()
            job.repair()
            return True
        job.resume_fill()
        with sharing_rejection(job.lease, new):
            return job.install_checked(old, new) if check else job.install(old, new)

    def work(job: SchemaChangeJob) -> bool:
        nonlocal is_installed
        is_installed = is_installed or install(job)  # never again, over a successor's definition
        if is_installed and call == EVOLVE:
            with unlimited(), evolve.filling():
                job.fill()
        return is_installed

    try:
        run_job(backend, collection, call, work, is_needed)
    except NotFoundError:
        if not is_installed:  # otherwise a rename has finished the job, or a drop has ended it
            raise
    except UnavailableError as error:
        if is_installed:
            add_progress(error, _UNFILLED)
        raise


def rename(backend: StorageBackend, collection: Collection, name: str) -> bool:
    """Rename a collection after its running job. Return False if the name is taken."""
    is_renamed = False

    def work(job: SchemaChangeJob) -> bool:
        nonlocal is_renamed
        job.resume_fill()
        job.withdraw()
        entry = backend.entry_of(collection)
        with backend.write_lock():
            is_renamed = backend.rename_entry(entry, name)
        return is_renamed or backend.catalog_entry(name) is not None

    run_job(backend, collection, "rename_collection", work)
    return is_renamed
