"""Reads a server's grants and the token of its web console, and reloads them on SIGHUP."""

from __future__ import annotations

import argparse
from dataclasses import fields
from typing import TYPE_CHECKING

from velocity._core.errors import ConfigError
from velocity.py.api.database import VelocityDB
from velocity.py.config.access import access_setting
from velocity.py.config.settings import Config, read_settings
from velocity.py.server.access import set_access
from velocity.py.server.serve import owned_backend
from velocity.py.tools.cli.common.console import print_notice
from velocity.py.tools.cli.common.options import read_token
from velocity.py.tools.cli.common.settings import warn
from velocity.py.tools.formats.errors import InputError

if TYPE_CHECKING:
    from velocity.py.tools.console.server import PageServer


def http_token(options: argparse.Namespace) -> str | None:
    """Return the token in the file of --http-token, or None without that option."""
    return None if options.http_token is None else read_token("--http-token", options.http_token)


def reload_access(
    options: argparse.Namespace, db: VelocityDB | None, page: PageServer | None
) -> None:
    """Reload the certificates, --config and --http-token.

    An invalid file changes nothing, and causes a warning.
    """
    from velocity.py.tls.certificates import reload_certificates  # imports ssl

    reload_certificates()
    problems = []
    if options.config is not None:
        try:
            _reload_grants(options, db, page)
        except ConfigError as error:
            problems.append(f"the previous grants stay in use: {error}")
    if page is not None and options.http_token is not None:
        try:
            page.token = http_token(options)
            print_notice(f"velocity {options.command}: reloaded the token in {options.http_token}")
        except InputError as error:
            problems.append(f"the web console's previous token stays in use: {error}")
    if db is not None:
        alert = f"warning: {'; '.join(problems)}" if problems else None
        owned_backend(db).admin.alerts["access"] = alert
    for problem in problems:
        warn(options, problem)


def _reload_grants(
    options: argparse.Namespace, db: VelocityDB | None, page: PageServer | None
) -> None:
    settings = read_settings(options.config)
    try:
        unknown = settings.keys() - {field.name for field in fields(Config)}
        # A misspelt [[access]] must not revoke a grant.
        Config.from_dict({"data_dir": ":memory:", **dict.fromkeys(unknown)})
        if not settings.get("access"):
            if (page and page.grants) or (db is not None and owned_backend(db).admin.access):
                raise ConfigError(
                    "the file has no grant. To allow every client, restart the server"
                )
            return
        grants = access_setting(settings["access"])
        if db is not None:
            set_access(db, grants)
    except ConfigError as error:
        raise ConfigError.from_error(error, f"{options.config}: ") from None
    if page is not None:
        page.grants = grants
    print_notice(f"velocity {options.command}: reloaded the grants in {options.config}")
