"""Members of a colony: its users and its registered executors."""

from typing import NamedTuple

from velocity.py.colonyos.constants import APPROVED, UNREGISTERED
from velocity.py.colonyos.storage.store import Store


class Member(NamedTuple):
    name: str
    is_executor: bool
    is_approved: bool  # users need no approval
    document_id: str


def find_member(store: Store, colony_name: str, id: str) -> Member | None:
    """Return the member with this id. An approved executor precedes a user, who precedes others."""
    data = store._data
    executor = data.executors.find_one(
        {"executorid": id, "colonyname": colony_name, "state": {"$ne": UNREGISTERED}},
        sort="sequence",
    )
    if executor is not None and executor["state"] == APPROVED:
        return Member(executor["executorname"], True, True, executor.id)
    user = data.users.find_one({"userid": id, "colonyname": colony_name}, sort="sequence")
    if user is not None:
        return Member(user["name"], False, True, user.id)
    return None if executor is None else Member(executor["executorname"], True, False, executor.id)


def is_still_approved(store: Store, member: Member, colony_name: str, id: str) -> bool:
    """Return True if a member that `find_member` has returned was approved, and is unchanged."""
    data = store._data
    stored = (data.executors if member.is_executor else data.users).get(member.document_id)
    if stored is None or not member.is_approved or stored["colonyname"] != colony_name:
        return False
    if not member.is_executor:
        return (stored["userid"], stored["name"]) == (id, member.name)
    current = stored["executorid"], stored["executorname"], stored["state"]
    return current == (id, member.name, APPROVED)
