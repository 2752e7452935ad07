"""What a transfer tells its caller while it runs."""

from typing import Protocol


class Progress(Protocol):
    """Receives the number of documents that have been transferred."""

    def show(self, count: int) -> None: ...

    def end(self, count: int) -> None: ...


class NoProgress:
    def __init__(self, label: str, total: int | None = None) -> None:
        pass

    def show(self, count: int) -> None:
        pass

    def end(self, count: int) -> None:
        pass
