"""TypedQueue: a queue whose bodies are instances of a model."""

import builtins
import dataclasses
from collections.abc import Iterable
from functools import cached_property
from typing import Any

from velocity._core.errors import QueryError, SchemaError
from velocity._core.foreign import Default
from velocity.py.api.queue.arguments import checked_bodies
from velocity.py.api.queue.info import JobInfo
from velocity.py.api.queue.job import Job
from velocity.py.api.queue.queue import Queue
from velocity.py.schema.binding import Binding, binding_of
from velocity.py.schema.places import Place
from velocity.py.schema.validated import Declarations


class BodyBinding[Body = Any](Binding[Body]):
    """Unlike a document, a body has no id or version field, and need not be an object."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.id = self.version = None
        self.specials, self.root, self._may_be_scalar = [], Place([self.hint], self.form), False
        self._special_attributes = ()
        self._has_aliases = self.root.has_aliases
        self._certain = self._certain_fields()

    def _invalid(self, collection: str, id: str | None, error: Exception) -> SchemaError:
        which = "a new job" if id is None else f"job {id!r}"
        return SchemaError(
            f"the body of {which} in {collection!r} is not a valid {self.model.__name__}: {error}"
        )


def body_binding(model: Any, default: Default | None) -> Binding[Any]:
    """Like `binding_of`."""
    return binding_of(model, (None, None, None), default, BodyBinding)


class _TypedJob[Body = Any](Job[Body]):
    """Converts its body on first use, so that an invalid one fails the attempt, not the claim."""

    _queue: TypedQueue[Body]

    @cached_property
    def body(self) -> Body:  # type: ignore[override]
        return self._queue._instance(self.id, super().body)


class _InvalidJobInfo(JobInfo[Any]):
    """A job whose stored body does not fit the model."""

    def __init__(self, stored: JobInfo[Any], error: Exception) -> None:
        vars(self).update(vars(stored), _stored=stored, _error=error)

    def __repr__(self) -> str:
        return repr(vars(self)["_stored"])

    def __eq__(self, other: object) -> bool:
        return bool(vars(self)["_stored"] == other)

    @property
    def body(self) -> Any:
        raise vars(self)["_error"]


class TypedQueue[Body = Any](Queue[Body]):
    _job_class = _TypedJob

    def __init__(self, binding: Binding[Body], *args: Any) -> None:
        super().__init__(*args)
        self._binding = binding

    def _stored_body(self, body: Any) -> Any:
        return self._binding.fields(self.name, "", body, Declarations(), new=True)

    def _instance(self, id: str, stored: Any) -> Body:
        return self._binding.read(self.name, id, 0, stored)

    def _converted(self, job: JobInfo[Any]) -> JobInfo[Body]:
        try:
            return dataclasses.replace(job, body=self._instance(job.id, job.body))
        except Exception as error:  # a validator may raise anything
            return _InvalidJobInfo(job, error)

    def put(self, body: Body, **options: Any) -> str | None:
        return super().put(self._stored_body(body), **options)

    def put_many(self, bodies: Iterable[Body], **options: Any) -> builtins.list[str]:
        if self._binding.is_instance(bodies):  # a pydantic model is iterable
            raise QueryError("bodies must be an iterable of bodies, got one. Use put() for one job")
        return super().put_many([*map(self._stored_body, checked_bodies(bodies))], **options)

    def get(self, id: str) -> JobInfo[Body] | None:
        return (job := super().get(id)) and self._converted(job)

    def list(self, *args: Any, **options: Any) -> builtins.list[JobInfo[Body]]:
        return [self._converted(job) for job in super().list(*args, **options)]
