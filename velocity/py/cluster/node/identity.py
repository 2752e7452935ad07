"""Whether a node's directory has everything that the node has promised to its cluster.

Raft assumes that a node never forgets a vote or an acknowledged entry. An empty directory and an
old disk image both break that, and only the peers can tell. They compare the directory's ID with
the configuration, and its recent starts with the last one that they have seen.
"""

import time
from collections.abc import Callable
from typing import Any

from velocity._core.errors import ConfigError
from velocity._core.loggers import logger
from velocity.py.cluster.node.log_store import FOUNDED, JOINED, EngineLogStore
from velocity.py.cluster.node.transport import PeerRejectedError
from velocity.py.cluster.raft.consensus import Consensus
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.pre_vote import ABSTAIN, Minimum

Message = dict[str, Any]

RUNS_MAX = 32  # the number of starts that a directory remembers


class Identity:
    """Decides whether this node may vote and serve. Changes require the drive lock.

    Args:
        committed: Returns the latest committed configuration.
        objects: Whether a peer has refused this node, or has yet to be asked.
    """

    def __init__(
        self,
        consensus: Consensus,
        store: EngineLogStore,
        committed: Callable[[], Members],
        objects: Callable[[str], bool],
    ) -> None:
        self._c, self._store, self._committed, self._objects = consensus, store, committed, objects
        self._name, self._directory = consensus.name, store.number
        self.origin: str = store.read("origin", "") if self._latest().all else JOINED
        # Whether a committed configuration has ever had this directory.
        self._established: bool = store.read("established", False)
        self.restored: bool = store.read("restored", False)  # from an image, and not caught up
        self.joining = False  # waiting for the cluster to record this directory
        self._seen: dict[str, list[int]] = store.read("seen", {})  # by peer: directory and start
        self._log_ends: dict[str, Minimum] = {}  # by peer, from its handshake
        self._barrier: int | None = None  # the read barrier that ends `restored`
        runs = store.read("runs", [])
        self._runs: list[int] = [*runs, max([time.time_ns(), *runs]) + 1][-RUNS_MAX:]
        store.save(runs=self._runs, origin=self.origin)
        self.update()

    def _latest(self) -> Members:
        return self._c.log.latest_members()[1]

    @property
    def is_new_founder(self) -> bool:
        """Whether this node may be about to create a cluster."""
        return self.origin == FOUNDED and not (self._established or self._latest().cluster)

    def describe_wait(self) -> str | None:
        """Return why this node must not serve yet, or None if it may."""
        if self.joining:
            return (
                f"node {self._name!r} has a new data directory, and is waiting for a majority of "
                "the other voters to add it"
            )
        if self.restored:
            return f"node {self._name!r} was restored from an old disk image and is catching up"
        return None

    def update(self) -> None:
        """Follow the configuration and the log. Raises ConfigError if the node was replaced."""
        recorded = self._committed().directory_of(self._name)
        listed = self._latest().directory_of(self._name)
        if self._established:
            if recorded not in (None, self._directory):
                raise self._replaced()
        elif recorded == self._directory:
            self._established = True
            self._store.save(established=True)
        elif listed not in (None, self._directory):
            self._rejoin()
        unlisted = not self._established and listed != self._directory
        self.joining = unlisted and self.origin == JOINED
        if self.joining or (unlisted and self.origin == FOUNDED and self._is_opposed()):
            self._c.election.minimum = ABSTAIN
        else:
            self._c.election.minimum = self._newest_log_end() if self.restored else None
        if self.restored and self._barrier is None:
            self._barrier = self._c.read_index.read(self._on_caught_up)

    def _is_opposed(self) -> bool:
        """A founder abstains until every peer has accepted its handshake or failed to respond."""
        return any(self._objects(name) for name in self._latest().all if name != self._name)

    def _newest_log_end(self) -> Minimum:
        """Return a bound on what this node has forgotten, which takes all other voters."""
        others = [name for name in self._c.voters if name != self._name]
        ends = [self._log_ends.get(name, ABSTAIN) for name in others]
        return Minimum(
            max((end.term for end in ends), default=0),
            max((end.position for end in ends), default=(0, 0)),
        )

    def _on_caught_up(self) -> None:
        c = self._c
        if c.log.vote is None:  # it may have voted in this term before
            c.set_vote(c.leader or self._name)
        self.restored, self._barrier = False, None
        self._store.save(restored=False)

    def _rejoin(self) -> None:
        if self.origin != JOINED:
            logger.warning(
                "node %s has a new data directory, but its cluster already exists: it joins again",
                self._name,
            )
            self.origin = JOINED
            self._store.save(origin=JOINED)

    def _replaced(self) -> ConfigError:
        return ConfigError(
            "another data directory has taken the place of this one in the cluster. A node can "
            "return only with an empty directory"
        )

    # --- this node's handshake ---

    def hello(self) -> Message:
        """Return the fields with which a peer checks this node. Thread-safe."""
        log = self._c.log
        fields = {"runs": self._runs, "restored": self.restored, "admitted": self._admitted()}
        return {**fields, "term": log.term, "last": list(log.last_position)}

    def _admitted(self) -> int:
        return self._committed().admitted(self._name) if self._established else 0

    def on_refused(self, answer: Message) -> bool:
        """Handle a peer's refusal. Returns True if this node has been removed from the cluster.

        Raises ConfigError if it has been replaced.
        """
        is_new = not self._established and (self.joining or self._store.created)
        if answer["left"] and not is_new:
            return True
        if "restored" in answer:
            self._on_restored(answer["restored"])
        elif self._established:
            if answer.get("replaced", 0) > self._admitted():
                raise self._replaced()
        elif answer["left"] or "replaced" in answer:
            self._rejoin()
        self.update()
        return False

    def _on_restored(self, run: int) -> None:
        if not self.restored:
            logger.warning(
                "node %s has lost writes, as after a restore from an old disk image. It serves "
                "again when it has caught up",
                self._name,
            )
        # With the forgotten start in the list, other peers do not report it again.
        *earlier, current = self._runs
        self._runs = [*sorted({*earlier, run} - {current}), current][-RUNS_MAX:]
        self.restored = True
        self._store.save(restored=True, runs=self._runs)

    # --- the handshakes of peers ---

    def on_dialed(self, hello: Message) -> None:
        """Handle a connection from a member of another cluster that expects this node.

        Raises ConfigError if this node has created a cluster although it belongs to that one.
        """
        members, log = self._latest(), self._c.log
        if self.origin != FOUNDED or hello.get("cluster") in (None, 0, members.cluster):
            return
        alone = members.all == (self._name,)
        if alone and (log.term, log.last_index) == (0, 1):
            self._rejoin()
            self.update()
        elif (alone or members.cluster) and hello.get("knows") not in (None, self._directory):
            raise ConfigError(
                f"it has created a new cluster, but node {hello.get('from')!r} knows it as a "
                "member of an existing one. It can join that cluster with an empty data directory"
            )

    def check_peer(self, name: str, hello: Message) -> None:
        """Record a peer's start. Raises PeerRejectedError if it has yet to learn of lost writes."""
        runs, directory = hello["runs"], hello["about"]["directory"]
        known, run = self._seen.get(name, (None, 0))
        if known == directory and not hello["restored"]:
            forgot_start = run not in runs and run > min(runs)
            if forgot_start or hello["last"][1] < self._committed_on(name):
                raise PeerRejectedError(
                    f"node {name!r} has lost writes, as after a restore from an old disk image",
                    restored=run,
                )
        self._log_ends[name] = Minimum(hello["term"], tuple(hello["last"]))
        if (known, run) != (directory, runs[-1]):
            self._c.checksums.reports.pop(name, None)
            self._seen[name] = [directory, runs[-1]]
            self._store.save(seen=self._seen)

    def _committed_on(self, name: str) -> int:
        """Return the index of a committed entry that a peer is known to have persisted."""
        c = self._c
        _, report = c.checksums.reports.get(name, (0, None))
        applied = report["wanted"][0] if report and report["wanted"] else 0
        return int(max(applied, min(c.match_index(name), c.commit_index) if c.is_leader else 0))
