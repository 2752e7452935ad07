"""A run in which a system call fails.

Rejected writes are not applied, health() reports the failure, and reads continue.
"""

import errno
import threading
from dataclasses import dataclass
from pathlib import Path

import pytest

from support.crash.disk import Image
from support.crash.run import Run, State, differences
from support.waiting import wait_until_set
from velocity import StorageError
from velocity._core import engine


@dataclass(frozen=True)
class Fault:
    """Call number `after` to a fault point of fileio.h fails.

    `lasting` is "once", "step" (until the end of the step) or "reopened" (until the database is
    reopened).
    """

    point: str
    error: int
    short: bool = False
    lasting: str = "once"
    after: int = 0

    def __str__(self) -> str:
        short = " after a partial transfer" if self.short else ""
        name = errno.errorcode[self.error]
        return f"call {self.after} to {self.point} fails with {name}{short} ({self.lasting})"


class FaultyRun(Run):
    """Continues after a failure. If the database enters the failed state, it is reopened."""

    def __init__(self, root: Path, mode: str, sync: bool, seed: str, fault: Fault) -> None:
        self._fault = fault
        self._latched = False
        self._sequence = 0  # of the log, before the step
        self._compactor_released = threading.Event()
        self._compactor_released.set()
        once = fault.lasting == "once"
        engine.fault_set(fault.point, fault.after, fault.error, once, fault.short)
        super().__init__(root, mode, sync, seed)

    @property
    def fired(self) -> bool:
        return any(error == self._fault.error for _, _, error in self.failed_calls)

    def _open(self):
        try:
            return super()._open()
        except StorageError as error:
            self._expect(error)
            engine.fault_clear()
            return super()._open()

    def _attempt(self, call) -> bool:
        try:
            call()
        except StorageError as error:
            self._expect(error)
            if self._fault.lasting == "step":
                engine.fault_clear()
            return False
        return True

    def _expect(self, error: StorageError) -> None:
        assert self.fired, f"no call had failed: {error}"
        assert error.errno in (self._fault.error, errno.EIO), error

    def contents(self) -> State:
        try:
            return super().contents()
        except StorageError as error:
            assert self._fault.point == "read"
            self._expect(error)
            engine.fault_clear()
            return super().contents()

    def _called(self, point: str, name: str, done: bool) -> None:
        """Hold a background pass that follows compact() until health() has been read.

        health() reports the result of the last pass, and one may already be queued. The hold
        begins once compact() has the compaction lock, which a held pass would keep from it.
        """
        super()._called(point, name, done)
        if threading.get_ident() == self._thread and self._compacting:
            self._compactor_released.clear()

    def _begin_disk(self, image: Image | None) -> None:
        super()._begin_disk(image)
        self._disk.on_compaction = self._hold_compactor

    def _hold_compactor(self) -> None:
        if threading.get_ident() != self._thread:
            wait_until_set(self._compactor_released)

    def _interleave(self, point: str, name: str, done: bool) -> None:
        """Skipped where the write and the compaction would wait for each other: on a full disk,
        and after a run has failed, because compact() rebuilds lost runs under the commit lock.
        """
        may_rebuild = any(file.endswith(".run") for _, file, _ in self.failed_calls)
        if self._fault.error != errno.ENOSPC and not may_rebuild:
            super()._interleave(point, name, done)

    # --- what must hold after a failure ---------------------------------------------------------

    def _step(self, models, call) -> bool:
        if self._latched:  # a write in the middle of a compaction
            return False
        self._sequence = self.db.stats().sequence
        if super()._step(models, call):
            return True
        self._check_failure(self.states[-2])
        if not self._latched:  # definitely not applied; in the failed state it may be on disk
            self.states.pop()
        return False

    def step_flush(self) -> bool:
        self._sequence = self.db.stats().sequence
        done = super().step_flush()
        if not done:
            self._check_failure(self.states[-1])
            # A transient failure to store the manifest does not cause the failed state.
            assert self._latched or self._fault.error in (errno.ENOSPC, errno.EMFILE)
        return done

    def step_compact(self) -> bool:
        self._sequence = self.db.stats().sequence
        try:
            done = super().step_compact()
            if not done and not self._latched:
                self._check_failure(self.states[-1])
        finally:
            self._compactor_released.set()
        return done

    def _check_failure(self, state: State) -> None:
        health = self.db.health()
        self._compactor_released.set()
        # The removal of an expired document is a successful write, which clears the error.
        if self._fault.point != "read" and self.db.stats().sequence == self._sequence:
            assert not health.ok, "health() does not report the failure"
        self._latched = "until reopened" in health.checks["log"]
        found = self.contents()
        assert found == state, f"a rejected write was applied: {differences(found, state)}"

    def settle(self) -> None:
        super().settle()
        if self._latched:
            self._relaunch()

    def _relaunch(self) -> None:
        """Check that the failed state rejects every write and survives a sync, then reopen."""
        engine.fault_clear()
        calls = [self.db.flush, self.db.compact, lambda: self.db.create_collection("refused")]
        for name in self.states[self.acknowledged]:
            calls.append(lambda name=name: self.db.put(name, "refused", {}))
            calls.append(lambda name=name: self.db.drop_collection(name))
        for call in calls:
            with pytest.raises(StorageError, match="until reopened"):
                call()
        assert "until reopened" in self.db.health().checks["log"]
        assert not self._attempt(self.db.close)
        self._latched = False
        self.reopen()
