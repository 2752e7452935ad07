"""File labels: paths such as /a/b, each with its number of revisions.

A label exists while a file has it. /d is a parent of /d/emo, but not of /demo.
"""

from typing import Any

from velocity.py.colonyos.storage.documents import count_where
from velocity.py.colonyos.storage.groups import group_sizes
from velocity.py.colonyos.storage.store import Data, Store, check_text, check_texts, checked
from velocity.py.colonyos.types.content import Label
from velocity.py.language.conditions import after_prefix


class FileLabels(Store):
    """Queries on the labels of a colony's files."""

    def get_file_labels(self, colony_name: str) -> list[Label]:
        """Return a colony's labels, sorted by name.

        Args:
            colony_name: The colony's name.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        return _labels(data, {"colonyname": colony_name})

    def get_file_labels_by_name(self, colony_name: str, name: str, exact: bool) -> list[Label]:
        """Return the colony's labels that start with `name`, sorted by name.

        Args:
            colony_name: The colony's name.
            name: A label or a prefix.
            exact: If True, return only the label `name` and the labels below it, or nothing if no
                file has the label `name` itself.
        """
        data = self._data
        check_texts(colony_name=colony_name, name=name)
        if not checked(exact, bool, "exact"):
            return _labels(data, {"colonyname": colony_name, "label": _beginning_with(name)})
        labels = _labels(data, {"colonyname": colony_name, "label": at_or_below(name)})
        labels = [each for each in labels if is_at_or_below(each.name, name)]
        return labels if labels and labels[0].name == name else []

    def get_file_label_by_name(self, colony_name: str, name: str) -> Label | None:
        """Return the label with exactly this name, or None if no file has it.

        Args:
            colony_name: The colony's name.
            name: The label's name.
        """
        files = count_where(self._data.files, {"colonyname": colony_name, "label": name})
        return Label(name=name, files=files) if files else None


def at_or_below(label: str) -> dict[str, str]:
    """Return a range that contains a label, the labels below it, and a few others."""
    return {"$gte": label, "$lt": label + chr(ord("/") + 1)}


def is_at_or_below(label: str, above: str) -> bool:
    """Whether a label is another one or lies below it."""
    return label == above or label.startswith(above + "/")


def _beginning_with(prefix: str) -> dict[str, str]:
    """Return the range of the strings with a prefix."""
    end = after_prefix(prefix)
    return {"$gte": prefix} if end is None else {"$gte": prefix, "$lt": end}


def _labels(data: Data, wanted: dict[str, Any]) -> list[Label]:
    sizes = group_sizes(data.files, wanted, "label")
    return [Label(name=name, files=files) for name, files in sizes.items()]
