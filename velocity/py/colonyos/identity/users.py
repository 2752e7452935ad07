"""Users, which are unique by name in their colony.

Ids are not unique: a lookup by id returns the oldest user, and an update or removal by id applies
to all that have it.
"""

from functools import partial
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import DuplicateKeyError, UniqueError
from velocity.py.colonyos.identity.unique_ids import change_id, take_id
from velocity.py.colonyos.storage.records import StoredForm
from velocity.py.colonyos.storage.removals import (
    remove_matching,
)
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    check_texts,
    checked,
    id_or_new,
    insert_once,
)
from velocity.py.colonyos.types.identity import User
from velocity.py.values.ids import new_id

_STORED = StoredForm(User)


class Users(Store):
    """Users of colonies, which need not exist."""

    def add_user(self, user: User, *, unique_id: bool = False) -> None:
        """Add a user.

        Args:
            user: The user. An empty `userid` is replaced with a new id.
            unique_id: If True, no other user of the colony may have the id.

        Raises:
            DuplicateKeyError: If the name or, with `unique_id`, the id already exists in the
                colony.
        """
        data = self._data
        id, fields = user_document(data, user)
        what = f"user {user.name!r} of colony {user.colonyname!r}"

        def step(run: Step) -> None:
            take_id(run, "user", fields["userid"], {"colonyname": user.colonyname})
            run.insert("users", id, fields)

        if unique_id:
            check_texts(colonyname=user.colonyname, userid=fields["userid"])
            try:
                self._atomically(step)
            except UniqueError:
                raise DuplicateKeyError(f"{what} already exists") from None
        else:
            insert_once(data.users, id, fields, what)
        user.userid = fields["userid"]

    def get_users(self) -> list[User]:
        """Return the users of all colonies."""
        return [_user(each) for each in self._data.users.find(sort="sequence")]

    def get_users_by_colony_name(self, colony_name: str) -> list[User]:
        """Return a colony's users.

        Args:
            colony_name: The colony's name.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        return [
            _user(each) for each in data.users.find({"colonyname": colony_name}, sort="sequence")
        ]

    def get_user_by_id(self, colony_name: str, user_id: str) -> User | None:
        """Return the colony's oldest user with this id, or None.

        Args:
            colony_name: The colony's name.
            user_id: The user's id.
        """
        data = self._data
        check_texts(colony_name=colony_name, user_id=user_id)
        found = data.users.find_one({"userid": user_id, "colonyname": colony_name}, sort="sequence")
        return None if found is None else _user(found)

    def get_user_by_name(self, colony_name: str, name: str) -> User | None:
        """Return the colony's user with this name, or None.

        Args:
            colony_name: The colony's name.
            name: The user's name.
        """
        data = self._data
        check_texts(colony_name=colony_name, name=name)
        found = data.users.find_one({"colonyname": colony_name, "name": name})
        return None if found is None else _user(found)

    def count_users(self) -> int:
        """Return the number of users in all colonies."""
        return len(self._data.users)

    def change_user_id(
        self, colony_name: str, old_user_id: str, new_user_id: str, *, unique_id: bool = False
    ) -> None:
        """Change the id of every user in the colony that has the old id.

        Args:
            colony_name: The colony's name.
            old_user_id: The current id.
            new_user_id: The new id.
            unique_id: If True, only the oldest such user is changed, and no other user of the
                colony may have the new id.

        Raises:
            NotFoundError: With `unique_id`, if no user has the old id.
            DuplicateKeyError: With `unique_id`, if another user has the new id.
        """
        data = self._data
        check_texts(colony_name=colony_name, old_user_id=old_user_id, new_user_id=new_user_id)
        if unique_id:
            among = {"colonyname": colony_name}
            self._atomically(partial(change_id, "user", among, old_user_id, new_user_id))
            return
        data.users.update_where(
            {"userid": old_user_id, "colonyname": colony_name}, {"userid": new_user_id}
        )

    def remove_user_by_id(self, colony_name: str, user_id: str) -> None:
        """Remove every user in the colony that has this id.

        Args:
            colony_name: The colony's name.
            user_id: The user's id.
        """
        data = self._data
        check_texts(colony_name=colony_name, user_id=user_id)
        data.users.delete_where({"userid": user_id, "colonyname": colony_name})

    def remove_user_by_name(self, colony_name: str, name: str) -> None:
        """Remove the colony's user with this name.

        Args:
            colony_name: The colony's name.
            name: The user's name.
        """
        data = self._data
        check_texts(colony_name=colony_name, name=name)
        data.users.delete_where({"colonyname": colony_name, "name": name})

    def remove_users_by_colony_name(self, colony_name: str) -> None:
        """Remove all users of a colony.

        Args:
            colony_name: The colony's name.
        """
        remove_matching(self, "users", colonyname=colony_name)


def user_document(data: Data, user: User) -> tuple[str, dict[str, Any]]:
    """Return the id and the fields of a new document. Raises SchemaError."""
    checked(user, User, "user")
    id = id_or_new(user.userid, "user.userid")
    return new_id(), _STORED.fields(user, userid=id, sequence=data.sequence.next())


def _user(document: Document) -> User:
    return _STORED.record(document)
