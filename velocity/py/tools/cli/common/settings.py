"""Combines the settings of a command: flags over config file over environment over defaults."""

import argparse
import os
import re
from collections.abc import Iterator, Mapping
from dataclasses import fields
from typing import Any, NamedTuple

from velocity._core.errors import ConfigError
from velocity.py.config.settings import IN_MEMORY, Config, read_settings
from velocity.py.records.enums import StorageMode
from velocity.py.tools.cli.common.console import print_notice
from velocity.py.tools.console import redaction

DATA_DIR_VARIABLE = "VELOCITY_DATA_DIR"

_NAMES = [field.name for field in fields(Config)]
_URL = re.compile(r"[\w+.-]+://")
_ENVIRONMENT, _FILE, _FLAG = range(3)  # in order of precedence
_TABLES = ("cluster", "cluster.tls")  # combined key by key, under names such as cluster.listen


class _Given(NamedTuple):
    value: Any
    precedence: int
    source: str


def _problem_of(settings: Mapping[str, Any]) -> str | None:
    try:
        Config.from_dict(settings)
    except ConfigError as error:
        return error.problem
    return None


def warn(options: argparse.Namespace, text: str) -> None:
    print_notice(f"velocity {options.command}: warning: {text}")


class Settings:
    """The settings given to a command, each with its source."""

    def __init__(self, options: argparse.Namespace) -> None:
        """Read the environment, --config, --data-dir and --storage-mode."""
        self._options = options
        self._given: dict[str, _Given] = {}
        if options.on_database and (directory := os.environ.get(DATA_DIR_VARIABLE)):
            redaction.register([directory])
            self._given["data_dir"] = _Given(directory, _ENVIRONMENT, DATA_DIR_VARIABLE)
        path = getattr(options, "config", None)
        if path is not None:
            for name, value in _flattened(read_settings(path)):
                self._given[name] = _Given(value, _FILE, path)
        self.add_flag("data_dir", options.data_dir, "--data-dir")
        self.add_flag("storage_mode", options.storage_mode, "the command line")

    def add_flag(self, name: str, value: object, flag: str) -> None:
        """Apply a flag. Its value is None if it was not given."""
        if value is not None:
            self._given[name] = _Given(value, _FLAG, flag)

    def discard(self, name: str) -> None:
        self._given.pop(name, None)

    def get(self, name: str) -> Any:
        return self._given[name].value if name in self._given else None

    def has_table(self, name: str) -> bool:
        return any(each.partition(".")[0] == name for each in self._given)

    def data_dir(self) -> Any:
        """Return the data directory. Raises ConfigError if none was given."""
        path = self.get("data_dir")
        if path is None or path == "":
            raise ConfigError(f"no data directory given. Use --data-dir or set {DATA_DIR_VARIABLE}")
        if self._given["data_dir"].precedence == _FILE:
            return path
        if _URL.match(path) and not os.path.exists(path):
            raise ConfigError("the data directory must be a path, got a URL. Pass it to --connect")
        return os.path.expanduser(path)  # shells do not expand --data-dir=~/data

    def config(self, **defaults: Any) -> Config:
        """Build the Config. Raises ConfigError, which names the file if the setting is from it."""
        settings = {**defaults, **_nested({name: self.get(name) for name in self._given})}
        if unknown := {name: settings[name] for name in settings if name not in _NAMES}:
            self._build(unknown)  # raises, so a misspelt data_dir is not reported as missing
        if settings.get("storage_mode") == StorageMode.MEMORY_ONLY:
            settings["data_dir"] = self._data_dir_in_memory()
        elif "data_dir" not in defaults:
            settings["data_dir"] = self.data_dir()
        return self._build(settings)

    def _build(self, settings: Mapping[str, Any]) -> Config:
        """Call Config.from_dict. An error that does not occur without the file names the file."""
        try:
            return Config.from_dict(settings)
        except ConfigError as error:
            of_file = {
                name.split(".")[0] for name, by in self._given.items() if by.precedence == _FILE
            }
            rest = {name: settings[name] for name in settings if name not in of_file}
            if not of_file or _problem_of({"data_dir": os.curdir, **rest}) == error.problem:
                raise
            raise ConfigError.from_error(error, f"{self._options.config}: ") from None

    def _data_dir_in_memory(self) -> str | None:
        """Reconcile memory-only mode with a data directory: the mode must take precedence."""
        mode = self._given.get("storage_mode") or self._given.get("evict")
        directory = self._given.get("data_dir")
        if directory is None:
            return None
        if mode is None or directory.value == IN_MEMORY:
            return str(directory.value)  # Config decides
        if mode.precedence <= directory.precedence:
            raise ConfigError(
                f"data_dir {directory.value!r} from {directory.source} conflicts with "
                f"memory-only mode from {mode.source}. Remove one of them"
            )
        return None


def _flattened(table: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    for key, value in table.items():
        if prefix + key in _TABLES and isinstance(value, dict) and value:
            yield from _flattened(value, f"{prefix}{key}.")
        else:
            yield prefix + key, value


def _nested(flat: Mapping[str, Any]) -> dict[str, Any]:
    """The reverse of _flattened."""
    settings = dict(flat)
    for table in reversed(_TABLES):
        names = [name for name in settings if name.startswith(f"{table}.")]
        if names:
            settings[table] = {name[len(table) + 1 :]: settings.pop(name) for name in names}
    return settings
