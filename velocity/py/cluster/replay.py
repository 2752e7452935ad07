"""Applies the Raft log of a node that is not running, whether or not its entries are committed.

A follower acknowledges an entry before it learns that the entry is committed. If the leader is
lost in between, an acknowledged write exists only in the follower's log.

A call that fails because of its contents is skipped, and the other calls of its entry are applied.
An error that may depend on this machine ends the replay instead, since other nodes may have applied
and acknowledged the call.
"""

import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager

from velocity._core.errors import CorruptionError, SchemaError, StorageError, VelocityError
from velocity.py.api.database import VelocityDB
from velocity.py.cluster.node.log_store import BASE, EngineLogStore
from velocity.py.cluster.raft.entries import unpack
from velocity.py.cluster.raft.log import DATA, LogEntry, RaftLog
from velocity.py.cluster.raft.members import CONFIGURATION, Members, unpack_members
from velocity.py.cluster.raft.versions import check_version
from velocity.py.cluster.skipped import Skipped, Skipping
from velocity.py.cluster.state.failures import is_local
from velocity.py.cluster.state.machine import DocumentStateMachine
from velocity.py.cluster.state.operations import UNKNOWN_CALL
from velocity.py.cluster.state.replica import Failure, Reply
from velocity.py.cluster.state.replica_backend import reject_discarded
from velocity.py.config.settings import Config
from velocity.py.records.enums import StorageMode
from velocity.py.runtime.files import DISK_FULL
from velocity.py.wire.values import decoded

SETTINGS = {"storage_mode": StorageMode.PERSISTENT}  # the data may be larger than memory
TIME_MAX = (1 << 63) - (1 << 40)  # ns; the replica's clock would overflow soon after it
_INVALID = ValueError, TypeError, LookupError


class _TolerantStore(EngineLogStore):
    """Loads a lost entry or a malformed configuration without data, so that it is skipped."""

    def _entries_after(self, start: LogEntry) -> Iterator[LogEntry]:
        last = start
        for entry in super()._entries_after(start):
            for lost in range(last.log_index + 1, entry.log_index):  # as after `velocity repair`
                yield LogEntry(DATA, lost, last.term)
            last = entry
            if entry.command[:1] == CONFIGURATION:
                try:
                    unpack_members(entry.command)
                except _INVALID:
                    last = entry._replace(command=DATA)
            yield last


@contextmanager
def open_stopped(directory: str) -> Iterator[tuple[RaftLog, DocumentStateMachine]]:
    """Open the log and the state in a node's directory for writing, without starting Raft."""
    journal = os.path.join(directory, "journal")
    name = _release(journal)
    with closing(_TolerantStore(journal, name, Members(), 0)) as store:
        log = RaftLog(store)
        check_version(log.latest_members()[1].version)
        # As at startup, a missing state is rebuilt if the log is complete, and is an error if not.
        members, start = log.members_at(log.first_index), min(log.first_index, 1)
        state = DocumentStateMachine(directory, SETTINGS, name, members, start, lambda *_: None)
        with closing(state):
            reject_discarded(state.replica.engine, directory)
            log.align_with_state(*state.applied, state.members)
            yield log, state


def replay(log: RaftLog, state: DocumentStateMachine, skipping: Skipping) -> None:
    """Apply all entries that the state lacks, except the calls that cannot be applied."""
    for entry in log.entries_from(state.applied[0] + 1):
        _EntryReplay(entry, skipping).apply(state, log.members_at(entry.log_index))


class _EntryReplay:
    """Applies one entry, one call at a time."""

    def __init__(self, entry: LogEntry, skipping: Skipping) -> None:
        self._entry, self._skipping = entry, skipping
        self._calls: Sequence[bytes] = ()
        self._call: int | None = None  # the number of the running call
        self._skipped: set[int | None] = set()  # both parts of the state execute a merge call

    def apply(self, state: DocumentStateMachine, members: Members) -> None:
        _, index, term = self._entry
        data = self._usable_data()
        try:
            state.apply(index, term, data, members, self._supervise)
        except StorageError as error:
            if self._call is not None and error.errno in DISK_FULL:
                error.amend(remedy=self._remedy_for_space())
            raise
        except OSError:
            raise
        except Exception as error:
            if self._call is not None or not _is_inherent(error):
                raise self._undecided(error) from error
            self._skip(_reason(error))  # its head is invalid, such as its number
            state.reload()
            state.apply(index, term, None, members)

    def _usable_data(self) -> bytes | None:
        data = self._entry.data()
        if data is None or self._skip_if_requested():
            return None
        try:
            batch = unpack(data)
        except CorruptionError as error:
            self._skip(_reason(error) if data else "it is missing or unreadable")
            return None
        if batch.time > TIME_MAX:
            self._skip("its timestamp is out of range")
            return None
        self._calls = batch.calls
        return data

    def _supervise(self, position: int, execute: Callable[[], Reply]) -> Reply:
        self._call, reply = position + 1, None
        if self._call not in self._skipped and not self._skip_if_requested():
            try:
                reply = execute()
            except Exception as error:
                if not _is_inherent(error):
                    raise
                self._skip(_reason(error))
            if isinstance(reply, Failure) and not _is_rejection(reply.error):
                self._skip(_reason(reply.error))
        self._call = None
        return reply

    def _skip_if_requested(self) -> bool:
        if requested := (self._entry.log_index, self._call) in self._skipping.requested:
            self._skip("requested with --skip-entry")
        return requested

    def _skip(self, reason: str) -> None:
        self._skipped.add(self._call)
        self._skipping.report(self._describe(reason))

    def _describe(self, reason: str) -> Skipped:
        command, index, term = self._entry
        if self._call is None:
            return Skipped(index, term, None, None, reason, command)
        call = self._calls[self._call - 1]
        return Skipped(index, term, self._call, _operation(call), reason, call)

    def _remedy_for_space(self) -> str:
        failed = self._describe("")
        return (
            f"Free some space for {failed.subject}. If no node has space for it, discard the write "
            f"with --skip-entry {failed.log_index}:{failed.call}"
        )

    def _undecided(self, error: Exception) -> VelocityError:
        failed = self._describe(_reason(error))
        place = f"{failed.log_index}:{failed.call}" if failed.call else failed.log_index
        kind = CorruptionError if isinstance(error, CorruptionError) else VelocityError
        return kind(
            f"cannot apply {failed.subject}: {failed.reason}",
            effect="It was not skipped, because the cause may be on this machine",
            remedy="Fix the cause and repeat the command. If it fails on every machine, discard "
            f"the write with --skip-entry {place}",
        )


def _is_inherent(error: Exception) -> bool:
    """Whether the error follows from the entry and the replicated data alone."""
    return not is_local(error) or getattr(error, "code", None) == UNKNOWN_CALL


def _is_rejection(error: Exception) -> bool:
    """Whether a node of any release returns this error to the caller, so that no write is lost.

    Up to 0.2.0, other errors stop a node, and its `default` converts values while it applies them.
    """
    return isinstance(error, (VelocityError, *_INVALID)) and not _needs_default(error)


def _needs_default(error: BaseException | None) -> bool:
    """Whether the encoder has rejected a type. Its callers raise other errors in its place."""
    return isinstance(error, SchemaError) and (
        error._needs_default or _needs_default(error.__context__)
    )


def _reason(error: Exception) -> str:
    kind, message = type(error).__name__, f"{error!s:.300}"
    return f"{kind}: {message}" if message else kind


def _operation(call: bytes) -> str | None:
    """Describe a call without the values that it writes. Return None if it is malformed."""
    try:
        fields = decoded(call)
        text = f"{fields['method']:.80}"
        if collection := fields.get("collection"):
            if (args := fields.get("args")) and isinstance(args[0], str):
                text += f" of {args[0]!r:.80}"
            text += f" in {collection[0]!r:.80}"
    except Exception:  # decoding it may be what failed
        return None
    return text


def _release(journal: str) -> str:
    """Clear the mark that keeps a removed node from opening its log, and return the node's id."""
    config = Config(journal, storage_mode=StorageMode.PERSISTENT, sync_writes=True)
    with VelocityDB(config) as db:
        base = db["log"][BASE]
        if base["left"]:
            db["log"].update(BASE, {"left": False})
        return str(base["node"])
