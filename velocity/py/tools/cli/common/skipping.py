"""The option and the report of the commands that apply the Raft log of a stopped node."""

import argparse
import re
from typing import Any

from velocity.py.api.database import VelocityDB
from velocity.py.cluster.offline import offline_admin
from velocity.py.cluster.skipped import Place, Skipped, Skipping
from velocity.py.tools.cli.common.settings import warn
from velocity.py.tools.formats.errors import InputError


def add_skip_entry(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--skip-entry",
        metavar="INDEX[:CALL]",
        type=_place,
        action="append",
        default=[],
        help="do not apply this entry of a node's Raft log, or this call of it (repeatable)",
    )


def _place(text: str) -> Place:
    match = re.fullmatch(r"([0-9]{1,19})(?::([1-9][0-9]{0,9}))?", text)
    if match is None:
        raise argparse.ArgumentTypeError(
            f"must be INDEX or INDEX:CALL, such as 5210:1, got {text!r:.80}"
        )
    return int(match[1]), int(match[2]) if match[2] else None


class SkipReport:
    """Prints a warning for each skipped call, and collects them in `rows` for --json.

    Attributes:
        exit_code: 1 once a call is skipped that --skip-entry does not name.
    """

    def __init__(self, options: argparse.Namespace) -> None:
        self._options = options
        self.rows: list[dict[str, Any]] = []
        self.exit_code = 0
        self.skipping = Skipping(options.skip_entry, self._add)

    def _add(self, skipped: Skipped) -> None:
        warn(self._options, str(skipped))
        self.rows.append(skipped.to_dict())
        if (skipped.log_index, skipped.call) not in self._options.skip_entry:
            self.exit_code = 1

    def attach(self, db: VelocityDB) -> VelocityDB:
        """Cover the backups and exports of `db`, and return it."""
        if (admin := offline_admin(db)) is not None:
            admin.skipping = self.skipping
        elif self._options.skip_entry:
            raise InputError("--skip-entry requires the data directory of a cluster node")
        return db
