"""A single-threaded cluster in which every random choice derives from one seed.

A node can crash at any write or message and lose any suffix of its unsynced data. Messages are
dropped, duplicated, reordered and delayed. Links fail in one direction, nodes pause, clocks drift
and jump, and all nodes restart at once. Logs are compacted and snapshots installed. Members are
added, removed and rebuilt, and leadership is transferred. Entries and snapshots are applied with a
delay. Links are slow, and disks hang. At the end writes must complete despite either of those, and
one replica is corrupted, which the cluster must detect and repair.
"""

import math
import random
from collections.abc import Callable
from itertools import permutations
from typing import Any

from velocity.py.cluster.raft.lag import DRIFT
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.messages import Kind
from velocity.py.cluster.raft.timing import Timing
from velocity.py.cluster.raft.versions import VERSION
from velocity.py.tools.simulation.disks import REQUEST, InvariantViolation
from velocity.py.tools.simulation.invariants import Invariants, pick
from velocity.py.tools.simulation.links import SlowLinks
from velocity.py.tools.simulation.site import SimulatedNode

FAULTS = ("crash", "partition", "pause", "jump", "power", "stall", "resync", "slow", "hang")
CLIENTS = 6
KEYS = 4
SLOW_RATE = 100_000  # bytes per second
KEEPALIVE_INTERVAL = 0.2
ROUNDS, ROUND = 1500, 0.02  # the longest wait for progress, and its step in seconds


class FastTiming(Timing):
    election_timeout = 0.25
    election_timeout_max = 0.6
    quorum_timeout = 0.7
    failure_timeout = 1.0
    report_interval = 0.2
    dispute_timeout = 1.6
    fragment_size = 4000


class World(Invariants):
    timing = FastTiming
    site = SimulatedNode
    cluster = 0  # the cluster id; if 0, the first leader chooses one

    def __init__(self, nodes: int, seed: int, changes: bool = True) -> None:
        names = tuple(f"n{number}" for number in range(1, nodes + 1))
        self.random = choose = random.Random(seed)
        version = VERSION - (seed % 4 == 0)  # as after an upgrade
        super().__init__(Members(names, cluster=self.cluster, version=version))
        self.now = 0.0
        self.changes, self.size, self.next = changes, nodes, nodes + 1
        self.in_flight: list[Any] = []  # (sender, to, message)
        self.delayed: list[Any] = []  # messages that may be delivered again much later
        self.severed: set[tuple[str, str]] = set()  # links that drop every message
        self.slow = SlowLinks()
        self.drift = choose.choice([DRIFT / 4, 0.04, 0.04])  # of each clock's rate
        self.large_share = choose.choice([0, 0, 0.1])  # of the entries
        self.deadlines: dict[bytes, float] = {}  # by request, the latest of its proposals
        self.loss = choose.choice([0, 0, 0.02, 0.15])
        self.fault_rate = choose.choice([0.05, 0.2, 0.5])
        # Each schedule has its own weights: some bugs appear only when other faults are rare.
        self.fault_weights = [choose.choice([0, 1, 1, 5]) for _ in FAULTS]
        some = [("lease",), ("index",), ("quorum", "document")]
        self.modes = choose.choice([*some, ("index", "lease", "quorum", "document")])
        if "lease" in self.modes:
            self.fault_weights[FAULTS.index("jump")] = 0  # leases assume no clock jumps
        self.fault_weights[0] += not any(self.fault_weights)
        self.pace = choose.choice([(0.002, 0.005, 0.01), (0.002, 0.01, 0.03)])
        self.clients = dict.fromkeys(range(1, CLIENTS + 1), (0, b""))
        self.sites = {name: self.site(self, name, self.members, 1) for name in names}
        for site in self.sites.values():
            site.start()

    def run(self, steps: int) -> None:
        """Run the schedule. Raises InvariantViolation."""
        for _ in range(steps):
            self._act()
        self._finish()
        self._check_progress()
        self._corrupt_and_rebuild()

    # --- the network ---

    def send(self, sender: str, to: str, message: dict[str, Any]) -> None:
        if to not in self.sites or (sender, to) in self.severed:
            return
        if self.random.random() < self.loss:
            return
        sent = max(self.now, self.sites[sender].blocked_until)
        if sent > self.now or (sender, to) in self.slow.rates:
            self.slow.add((sender, to, message), sent)
            return
        self.in_flight.append((sender, to, message))
        roll = self.random.random()
        if roll < 0.03:
            self.in_flight.append((sender, to, message))
        elif roll < 0.05:
            self.delayed = [*self.delayed[-40:], (sender, to, message)]

    def _advance(self, seconds: float) -> None:
        """Let time pass. A node whose disk hangs still sends keepalives, from other threads."""
        self.now += seconds
        self.in_flight += self.slow.arrivals(self.now)
        if self.now % KEEPALIVE_INTERVAL < seconds:
            for link in permutations(self.sites, 2):
                if self.sites[link[0]].blocked_until > self.now and link not in self.severed:
                    self.in_flight.append((*link, {"type": Kind.KEEPALIVE}))

    def _deliver(self, any_order: bool = True) -> None:
        if not self.in_flight:
            return
        jump = any_order and self.random.random() < 0.25
        packet = self.in_flight.pop(self.random.randrange(len(self.in_flight)) if jump else 0)
        sender, to, message = packet
        site = self.sites.get(to)
        if site is None or site.node is None:
            return
        if site.paused_until > self.now:
            site.held.append(packet)
            return
        site.do(site.node.receive, sender, dict(message))
        if site.node and (roll := self.random.random()) < 0.4:
            site.do(site.node.step if roll < 0.3 else site.node.tick)
            site.apply(self.random.randrange(3))

    # --- events ---

    def _pick(self, alive: bool = True) -> SimulatedNode | None:
        return pick(
            self.random,
            [
                site
                for site in self.sites.values()
                if bool(site.node) == alive and not site.stopped and site.paused_until <= self.now
            ],
        )

    def _act(self) -> None:
        roll = self.random.random()
        if roll < 0.5:
            for _ in range(1 + len(self.in_flight) // 8):
                self._deliver()
        elif roll < 0.74:
            self._advance(self.random.choice(self.pace))
            if site := self._pick():
                self.in_flight += site.held
                site.held = []
                site.do(site.node.tick)  # type: ignore[union-attr]
                site.apply(self.random.randrange(8))
        elif roll < 0.95:
            if site := self._pick():
                self._request(site, roll)
        elif roll < 0.96:
            if site := self._pick(alive=False):
                site.do(site.start)
        elif roll < 0.965:
            if self.delayed:
                self.in_flight.append(self.random.choice(self.delayed))
        elif roll < 0.973:
            if self.changes:
                self._change_members()
        elif roll < 0.975:
            # A removed node is stopped later, even if it is unaware of its removal.
            if self.removed:
                self._stop(self.removed.pop())
        elif self.random.random() < self.fault_rate:
            self._inject(self.random.choices(FAULTS, self.fault_weights)[0], self._pick())

    def _request(self, site: SimulatedNode, roll: float) -> None:
        assert site.node is not None
        if roll < 0.86:
            self._write(site)
        elif roll < 0.94:
            self._read(site, self.random.choice(self.modes))
        else:
            site.do(site.node.compaction.start, self.random.randrange(8))
            self.count["log compactions"] += 1

    def _write(self, site: SimulatedNode) -> None:
        assert site.node is not None
        client = self.random.choice(list(self.clients))
        number, data = self.clients[client]
        roll = self.random.random()
        if (client, number) not in self.pending or roll < 0.05:  # answered or abandoned
            self.pending.pop((client, number), None)
            number += 1
            key, amount = self.random.randrange(KEYS), self.random.randrange(1, 100)
            data = REQUEST.pack(client, number, key, amount)
            if self.random.random() < self.large_share:
                data += bytes(self.random.randrange(4 * self.timing.fragment_size))
            self.clients[client] = number, data
            self.pending[client, number] = site.node, self.completed_index
        elif roll < 0.4:  # retry on this node
            self.pending[client, number] = site.node, self.pending[client, number][1]
        else:
            return
        timeout = self.random.choice([0.05, 0.5, 5, math.inf])
        self.deadlines[data] = max(self.deadlines.get(data, 0), self.now + timeout / site.speed)
        site.do(site.node.propose, data, site.clock() + timeout)

    def stamp(self, data: bytes, remaining: float) -> bytes:
        """Check that no leader accepts a request after its deadline, if the clocks are accurate."""
        is_late = self.now > self.deadlines.get(data, math.inf)
        if is_late and remaining > 0 and self.drift < DRIFT and not self.count["clock jumps"]:
            raise InvariantViolation("a request was accepted after its deadline")
        return data

    def _read(self, site: SimulatedNode, mode: str) -> None:
        assert site.node is not None
        key = self.random.randrange(KEYS) if mode == "document" else None
        if len(site.node.read_index.reads) < 20:
            barrier_mode = "quorum" if mode == "document" else mode
            site.do(site.node.read_index.read, self.begin_read(site, mode, key), barrier_mode, key)

    def _change_members(self) -> None:
        """Add, demote or remove a member through any node, or transfer leadership."""
        leaders = [each for each in self.sites.values() if each.node and each.node.is_leader]
        roll = self.random.random()
        site = pick(self.random, leaders) if self.random.random() < 0.8 else self._pick()
        if site is None or site.node is None or site.paused_until > self.now:
            return
        members = site.node.log.latest_members()[1]
        if not members.voters:  # it has not joined yet
            return
        if roll < 0.2:
            if site.do(
                site.node.membership.transfer_leadership, self.random.choice(members.voters)
            ):
                self.count["leadership transfers"] += 1
        elif roll < 0.25:
            site.do(site.node.membership.change, "learner", self.random.choice(members.voters))
        elif roll < 0.65 and len(members.all) > 2:
            site.do(
                site.node.membership.request_change, "remove", self.random.choice(members.all), {}
            )
        elif len(members.all) < self.size + 2:
            name = f"n{self.next}"
            self.next += 1
            self.sites[name] = self.site(self, name, Members(), 0)
            self.sites[name].start()
            site.do(site.node.membership.request_change, "add", name, {})

    def _inject(self, kind: str, site: SimulatedNode | None) -> None:
        if kind == "partition":
            self.severed = set() if self.severed else self._some_links()
        elif kind == "slow":
            links = () if self.slow.rates else self._some_links()
            self.slow.rates = dict.fromkeys(links, SLOW_RATE / self.random.choice([1, 10]))
        elif kind == "power":
            for each in self.sites.values():
                if each.node:
                    each.crash()
                    each.start()
            self.count["cluster restarts"] += 1
        elif site:
            self._inject_at(site, kind)

    def _inject_at(self, site: SimulatedNode, kind: str) -> None:
        """Inject a fault that affects one node."""
        choose = self.random
        if kind == "hang":
            site.hang_disk(choose.choice([0.1, 0.5, 2]))
        elif kind == "crash":
            site.crash_countdown = choose.randrange(1, 15)
        elif kind == "pause":
            self.pause(site, choose.choice([0.05, 0.3, 0.4, 0.5, 0.6, 1, 2]))
        elif kind == "stall":
            site.stalled_until = self.now + choose.choice([0.1, 0.5, 2])
        elif kind == "resync" and site.node:
            site.do(site.node.divergence.on_resync_request, choose.getrandbits(62))
            self.count["resync requests"] += 1
        elif kind == "jump":
            site.offset += choose.uniform(-1, 4)
            self.count["clock jumps"] += 1

    def _some_links(self) -> set[tuple[str, str]]:
        """Choose links to sever: all links of one node, or random one-way links."""
        links = [(a, b) for a in self.sites for b in self.sites if a != b]
        if self.random.random() < 0.5:
            alone = self.random.choice(list(self.sites))
            return {link for link in links if alone in link}
        return {link for link in links if self.random.random() < 0.35}

    def pause(self, site: SimulatedNode, seconds: float) -> None:
        site.paused_until = self.now + seconds

    def _stop(self, name: str) -> None:
        self.sites[name].stopped, self.sites[name].node = True, None

    def _finish(self) -> None:
        """End all faults, and check that the members soon converge on the correct state."""
        self.severed, self.loss, self.slow.rates = set(), 0, {}
        self.in_flight += self.slow.arrivals(math.inf)
        for name in self.removed:
            self._stop(name)
        for site in self.sites.values():
            site.crash_countdown, site.paused_until, site.stalled_until = 0, 0.0, 0.0
            site.hung_until = site.blocked_until = 0.0
            self.in_flight += site.held
            site.held = []
            if not site.node and not site.stopped:
                site.start()
        self._run_until(
            self._converged,
            "the cluster did not converge, or left a voter slot empty, after all faults ended",
        )
        self.count["snapshots"] = sum(site.machine.installed for site in self.sites.values())
        self.check_convergence(self.sites)

    def _check_progress(self) -> None:
        """A write must complete if it takes a second on each link, and if one disk hangs."""
        self.slow.rates = dict.fromkeys(permutations(self.sites, 2), SLOW_RATE)
        self._complete_write(self.random.choice(self.members.all), SLOW_RATE, "slow links")
        self._finish()
        if len(self.members.voters) >= 3:
            hung, other = self.random.sample(self.members.voters, 2)
            self.sites[hung].hang_disk(math.inf)
            self._complete_write(other, 0, f"a hung disk on {hung}")
            self._finish()

    def _complete_write(self, name: str, size: int, fault: str) -> None:
        """Like a node, propose it again to each new leader, and after a while."""
        site, request = self.sites[name], (0, self.commit)
        data, attempts = REQUEST.pack(*request, 0, 1) + bytes(size), set()
        self.pending[request] = site.node, self.completed_index

        def is_complete() -> bool:
            assert site.node is not None
            attempt = site.node.term, self.now // 5
            if attempt not in attempts and site.do(site.node.propose, data):
                attempts.add(attempt)
            return request not in self.pending

        self._run_until(is_complete, f"a write on {name} did not complete with {fault}")

    def _run_until(self, condition: Callable[[], bool], violation: str) -> None:
        """Run without new faults until the condition holds."""
        for _ in range(ROUNDS):
            self._advance(ROUND)
            for site in self.sites.values():
                if site.node and site.paused_until <= self.now:
                    site.do(site.node.tick)
                    site.apply(100)
            for _ in range(len(self.in_flight)):
                self._deliver(any_order=False)
            if condition():
                return
        raise InvariantViolation(violation)

    def _corrupt_and_rebuild(self) -> None:
        """Change one replica outside the log. That node must stop serving until it is rebuilt."""
        voters = self.members.voters
        if len(voters) < 3:  # the others are no majority
            return
        site = self.sites[self.random.choice(self.members.all)]
        site.machine.flush()
        site.machine.live.sums[KEYS] = site.machine.disk.sums[KEYS] = 1  # no client has this key
        self.corrupt = {site.name}
        assert site.node is not None
        site.node.checksums.reset(site.machine.applied[0])
        self._run_until(
            lambda: bool(site.node and site.node.divergence.state and not site.node.is_leader),
            f"the corrupt replica of {site.name} was not detected, or remained the leader",
        )
        site.crash()
        site.start()
        if not site.node.divergence.state:
            raise InvariantViolation(f"{site.name} forgot that it has diverged")
        site.node.divergence.on_resync_request(1)
        self._run_until(self._converged, f"{site.name} was not rebuilt")
        self.check_convergence(self.sites)
        self.count["rebuilt replicas"] += 1

    def _converged(self) -> bool:
        for site in self.sites.values():
            node = site.node
            if node and node.is_leader and node.log.last_index == node.commit_index == self.commit:
                members = node.log.latest_members()[1]
                names = members.all
                if len(members.voters) != min(self.size, len(names)):
                    return False
                return all(map(self._is_up_to_date, names))
        return False

    def _is_up_to_date(self, name: str) -> bool:
        node = self.sites[name].node
        return bool(node and node.last_applied == self.commit and not node.divergence.stopped)
