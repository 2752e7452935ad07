"""A temporary colony on a server, and the requests of a process's life."""

from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from itertools import count
from typing import Any

from bench.colonyos.client import Client, Identity
from bench.colonyos.end_to_end.servers import Server
from bench.harness.timing import WrongAnswerError

TYPE = "bench"


class Colony:
    def __init__(self, server: Server, client: Client) -> None:
        self.server, self.client = server, client
        self.owner, self.user = Identity(), Identity()
        self._numbers = count()
        self.name = f"bench-{self.owner.id[:12]}"
        client.call(
            server.owner, "addcolony", colony={"colonyid": self.owner.id, "name": self.name}
        )
        user = {"colonyname": self.name, "userid": self.user.id, "name": "bench"}
        client.call(self.owner, "adduser", user=user)

    def add_executor(self) -> Identity:
        identity = Identity()
        named = {"colonyname": self.name, "executorname": identity.id[:12]}
        executor = {"executorid": identity.id, "executortype": TYPE, **named}
        self.client.call(self.owner, "addexecutor", executor=executor)
        self.client.call(self.owner, "approveexecutor", **named)
        return identity

    def submit_request(self) -> bytes:
        """Each one differs, so that no server can reuse the check of a signature."""
        return self.user.envelope("submitfuncspec", spec=self._spec(next(self._numbers)))

    def workflow_request(self, parents: Iterable[Iterable[int]]) -> bytes:
        """*parents* has the numbers of each task's parents."""
        specs = [
            {**self._spec(number, dependencies=[f"t{n}" for n in its]), "nodename": f"t{number}"}
            for number, its in enumerate(parents)
        ]
        workflow = {"colonyname": self.name, "functionspecs": specs}
        return self.user.envelope("submitworkflowspec", spec=workflow)

    def _spec(self, number: int, **more: Any) -> dict[str, Any]:
        conditions = {"colonyname": self.name, "executortype": TYPE, **more}
        return {
            "funcname": "square",
            "args": [number],
            "conditions": conditions,
            "maxexectime": 600,
        }

    def assign_request(self, executor: Identity, timeout: int) -> bytes:
        return executor.envelope("assignprocess", colonyname=self.name, timeout=timeout)

    def close_request(self, executor: Identity, process: dict[str, Any]) -> bytes:
        output = [process["spec"]["args"][0] ** 2]
        return executor.envelope("closesuccessful", processid=process["processid"], out=output)

    def check(self, successful: int) -> None:
        """Raise WrongAnswerError unless that many processes have succeeded, and none is left."""
        stats = self.client.call(self.user, "getcolonystats", colonyname=self.name)
        found = [stats[f"{state}processes"] for state in ("waiting", "running", "successful")]
        if found != [0, 0, successful]:
            raise WrongAnswerError(f"expected {successful} successful processes only, got {stats}")


@contextmanager
def temporary_colony(server: Server) -> Iterator[Colony]:
    with closing(server.connect()) as client:
        colony = Colony(server, client)
        try:
            yield colony
        finally:
            client.close()  # it may have been idle for long; the next call reconnects
            client.call(server.owner, "removecolony", colonyname=colony.name)
