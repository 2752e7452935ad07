"""A cluster in one thread, in which every choice comes from one seed.

A node dies at any write or message, and loses any tail of what was not synced. Messages are lost,
repeated, reordered and come very late. Links fail in one direction, nodes stand still, clocks
differ in speed and jump, all nodes restart at once. Logs are cut, and snapshots replace them.
Members come and go, and leaders hand over.
"""

from __future__ import annotations

import random
from typing import Any

from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.timing import Timing
from velocity.py.simulation.disks import REQUEST, BrokenPromise
from velocity.py.simulation.promises import Promises, pick
from velocity.py.simulation.site import Site

TROUBLES = ("die", "cut", "sleep", "jump", "power")
CLIENTS = 6
KEYS = 4


class Brisk(Timing):
    patience = 0.25
    patience_max = 0.6
    lonely = 0.7
    gone = 1.0


class World(Promises):
    timing = Brisk
    site = Site
    cluster = 0  # its number, which the first leader chooses

    def __init__(self, nodes: int, seed: int, changes: bool = True) -> None:
        names = tuple(f"n{number}" for number in range(1, nodes + 1))
        super().__init__(Members(names, cluster=self.cluster))
        self.random = choose = random.Random(seed)
        self.now = 0.0
        self.changes, self.size, self.next = changes, nodes, nodes + 1
        self.mail: list[Any] = []  # (sender, to, message)
        self.late: list[Any] = []  # what may come once more much later
        self.severed: set[tuple[str, str]] = set()  # links that bring nothing
        self.loss = choose.choice([0, 0, 0.02, 0.15])
        self.trouble = choose.choice([0.05, 0.2, 0.5])
        # Each schedule has its own mixture: some faults show only where others are rare.
        self.mixture = [choose.choice([0, 1, 1, 5]) for _ in TROUBLES]
        some = [("lease",), ("index",), ("quorum", "document")]
        self.modes = choose.choice([*some, ("index", "lease", "quorum", "document")])
        if "lease" in self.modes:
            self.mixture[TROUBLES.index("jump")] = 0  # leases need clocks that do not
        self.mixture[0] += not any(self.mixture)
        self.pace = choose.choice([(0.002, 0.005, 0.01), (0.002, 0.01, 0.03)])
        self.clients = dict.fromkeys(range(1, CLIENTS + 1), (0, b""))
        self.sites = {name: self.site(self, name, self.members, 1) for name in names}
        for site in self.sites.values():
            site.start()

    def run(self, steps: int) -> None:
        """Raises BrokenPromise."""
        for _ in range(steps):
            self._act()
        self._finish()

    # --- the network ---

    def post(self, sender: str, to: str, message: dict[str, Any]) -> None:
        if to not in self.sites or (sender, to) in self.severed:
            return
        if self.random.random() < self.loss:
            return
        self.mail.append((sender, to, message))
        luck = self.random.random()
        if luck < 0.03:
            self.mail.append((sender, to, message))
        elif luck < 0.05:
            self.late = [*self.late[-40:], (sender, to, message)]

    def _deliver(self, any_order: bool = True) -> None:
        if not self.mail:
            return
        jump = any_order and self.random.random() < 0.25
        letter = self.mail.pop(self.random.randrange(len(self.mail)) if jump else 0)
        sender, to, message = letter
        site = self.sites.get(to)
        if site is None or site.node is None:
            return
        if site.asleep > self.now:
            site.held.append(letter)
            return
        site.do(site.node.receive, sender, dict(message))
        if site.node and self.random.random() < 0.4:
            site.do(site.node.tick)

    # --- what happens ---

    def _pick(self, alive: bool = True) -> Site | None:
        return pick(
            self.random,
            [
                site
                for site in self.sites.values()
                if bool(site.node) == alive and not site.gone and site.asleep <= self.now
            ],
        )

    def _act(self) -> None:
        luck = self.random.random()
        if luck < 0.5:
            for _ in range(1 + len(self.mail) // 8):
                self._deliver()
        elif luck < 0.74:
            self.now += self.random.choice(self.pace)
            if site := self._pick():
                self.mail += site.held
                site.held = []
                site.do(site.node.tick)  # type: ignore[union-attr]
        elif luck < 0.95:
            if site := self._pick():
                self._ask(site, luck)
        elif luck < 0.96:
            if site := self._pick(alive=False):
                site.do(site.start)
        elif luck < 0.965:
            if self.late:
                self.mail.append(self.random.choice(self.late))
        elif luck < 0.973:
            if self.changes:
                self._operate()
        elif luck < 0.975:
            if self.removed:  # told or not, a removed node is stopped some time later
                self._stop(self.removed.pop())
        elif self.random.random() < self.trouble:
            self._hurt(self.random.choices(TROUBLES, self.mixture)[0], self._pick())

    def _ask(self, site: Site, luck: float) -> None:
        assert site.node is not None
        if luck < 0.86:
            self._write(site)
        elif luck < 0.94:
            self._read(site, self.random.choice(self.modes))
        else:
            site.do(site.node.compact, self.random.randrange(8))
            self.count["logs cut"] += 1

    def _write(self, site: Site) -> None:
        assert site.node is not None
        client = self.random.choice(list(self.clients))
        number, data = self.clients[client]
        luck = self.random.random()
        if (client, number) not in self.open or luck < 0.05:  # answered, or given up
            self.open.pop((client, number), None)
            number += 1
            key, amount = self.random.randrange(KEYS), self.random.randrange(1, 100)
            data = REQUEST.pack(client, number, key, amount)
            self.clients[client] = number, data
            self.open[client, number] = site.node, self.done
        elif luck < 0.4:  # asked again, here
            self.open[client, number] = site.node, self.open[client, number][1]
        else:
            return
        site.do(site.node.propose, data)

    def _read(self, site: Site, mode: str) -> None:
        assert site.node is not None
        key = self.random.randrange(KEYS) if mode == "document" else None
        if len(site.node.barriers.reads) < 20:
            asked = "quorum" if mode == "document" else mode
            site.do(site.node.barriers.read, self.reading(site, mode, key), asked, key)

    def _operate(self) -> None:
        """Somebody adds or removes a member, through any node; the leader hands over."""
        leaders = [each for each in self.sites.values() if each.node and each.node.leads]
        luck = self.random.random()
        site = pick(self.random, leaders) if self.random.random() < 0.8 else self._pick()
        if site is None or site.node is None or site.asleep > self.now:
            return
        members = site.node.journal.members()[1]
        if not members.voters:  # it has not joined yet
            return
        if luck < 0.2:
            if site.do(site.node.membership.hand_over, self.random.choice(members.voters)):
                self.count["hand-overs"] += 1
        elif luck < 0.25:
            site.do(site.node.membership.change, "learner", self.random.choice(members.voters))
        elif luck < 0.65 and len(members.all) > 2:
            site.do(site.node.membership.ask, "remove", self.random.choice(members.all), {})
        elif len(members.all) < self.size + 2:
            name = f"n{self.next}"
            self.next += 1
            self.sites[name] = self.site(self, name, Members(), 0)
            self.sites[name].start()
            site.do(site.node.membership.ask, "add", name, {})

    def _hurt(self, kind: str, site: Site | None) -> None:
        choose = self.random
        if kind == "cut":
            self.severed = set() if self.severed else self._some_links()
        elif kind == "power":
            for each in self.sites.values():
                if each.node:
                    each.crash()
                    each.start()
            self.count["all restarted"] += 1
        elif site and kind == "die":
            site.fuse = choose.randrange(1, 15)
        elif site and kind == "sleep":
            self.sleep(site, choose.choice([0.05, 0.3, 0.4, 0.5, 0.6, 1, 2]))
        elif site and kind == "jump":
            site.offset += choose.uniform(-1, 4)
            self.count["clock jumps"] += 1

    def _some_links(self) -> set[tuple[str, str]]:
        """One node alone, or any links, each in one direction."""
        links = [(a, b) for a in self.sites for b in self.sites if a != b]
        if self.random.random() < 0.5:
            alone = self.random.choice(list(self.sites))
            return {link for link in links if alone in link}
        return {link for link in links if self.random.random() < 0.35}

    def sleep(self, site: Site, seconds: float) -> None:
        site.asleep = self.now + seconds

    def _stop(self, name: str) -> None:
        self.sites[name].gone, self.sites[name].node = True, None

    def _finish(self) -> None:
        """All faults end: the members must agree soon, on a state that is the log applied once."""
        self.severed, self.loss = set(), 0
        for name in self.removed:
            self._stop(name)
        for site in self.sites.values():
            site.fuse, site.asleep = 0, 0.0
            self.mail += site.held
            if not site.node and not site.gone:
                site.start()
        for _ in range(1500):
            self.now += 0.02
            for site in self.sites.values():
                if site.node:
                    site.do(site.node.tick)
            for _ in range(len(self.mail)):
                self._deliver(any_order=False)
            if self._agreed():
                break
        else:
            raise BrokenPromise("all faults have ended, and still not all agree, or a seat is free")
        self.count["snapshots"] = sum(site.machine.installed for site in self.sites.values())
        self.agree(self.sites)

    def _agreed(self) -> bool:
        for site in self.sites.values():
            node = site.node
            if node and node.leads and node.journal.last == node.raftCommitIndex == self.commit:
                members = node.journal.members()[1]
                names = members.all
                if len(members.voters) != min(self.size, len(names)):
                    return False
                return all(self.sites[name].machine.applied[0] == self.commit for name in names)
        return False
