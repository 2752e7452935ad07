"""Starts a ColonyOS server. It checks the settings and binds the port before it creates a file."""

import argparse
import gc
import logging
import shlex
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

from velocity import __version__
from velocity._core.errors import DatabaseLockedError, UnavailableError
from velocity._core.loggers import child_logger
from velocity.py.api.database import VelocityDB
from velocity.py.backup.restore import is_unfinished
from velocity.py.cluster.offline import offline_admin
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.server.application import serving
from velocity.py.colonyos.server.listener import BoundSocket
from velocity.py.colonyos.server.metrics import ServerMetrics
from velocity.py.colonyos.server.server_key import KEY_FILE, establish_server_id
from velocity.py.colonyos.server.settings import ServerSettings
from velocity.py.colonyos.server.thread import in_thread
from velocity.py.colonyos.storage.collections import LAYOUTS, SITE_LEVELS
from velocity.py.config.settings import Config
from velocity.py.tls.certificates import HTTPSCertificate
from velocity.py.tools.cli.colonyos.variables import read_certificate, read_server_id, read_settings
from velocity.py.tools.cli.common.console import print_notice
from velocity.py.tools.cli.common.settings import Settings
from velocity.py.tools.cli.serving.options import server_config
from velocity.py.tools.cli.serving.service import Service, open_service
from velocity.py.tools.formats.errors import InputError
from velocity.py.wire.addresses import Address, host_and_port

FULL_GC_THRESHOLD = 200  # collections of the middle generation; the default is 10


def run_server(options: argparse.Namespace) -> int:
    proposed_id, files = read_server_id(), read_certificate(options)
    settings = replace(read_settings(options, tls=files is not None), version=__version__)
    _check_tls(options, settings)
    config = _config(options)
    certificate = None if files is None else HTTPSCertificate(*files, "ColonyOS API", settings.host)
    tls = None if certificate is None else certificate.context
    with (
        _fewer_full_gcs(),
        BoundSocket(settings.host, settings.port, tls) as listener,
        _open_service(options, config) as service,
    ):
        child_logger("colonyos").setLevel(logging.INFO)
        key = Path(str(config.data_dir), KEY_FILE).absolute()
        if (site := _open_site(service, key.parent, proposed_id)) is None:
            return service.run_until_shutdown()  # returns at once
        adapter, server_id, is_key_new = site
        if files:
            service.db._backend.admin.monitor_certificate(files[0])
        metrics = ServerMetrics(adapter)
        if service.page:
            service.page.add_metrics(metrics)
        with in_thread(serving(adapter, settings, listener, metrics)) as port:
            if is_key_new:
                _print_first_steps(service, replace(settings, port=port), key, server_id)
            url = f"http{'s' if tls else ''}://{host_and_port((settings.host, port))}"
            key_file = str(key) if is_key_new else None
            service.report_ready(url, url=url, port=port, server_id=server_id, key_file=key_file)
            return service.run_until_shutdown()


@contextmanager
def _fewer_full_gcs() -> Iterator[None]:
    """By default, a large workflow causes about ten, and each stops all threads."""
    thresholds = gc.get_threshold()
    gc.set_threshold(*thresholds[:2], FULL_GC_THRESHOLD)
    try:
        yield
    finally:
        gc.set_threshold(*thresholds)


def _check_tls(options: argparse.Namespace, settings: ServerSettings) -> None:
    """COLONIES_TLS=false does not replace --insecure: ColonyOS's sample settings contain it."""
    if (options.tls_cert or options.tls_key) and not (options.tls_ca or options.http):
        raise InputError(
            "--tls-cert and --tls-key are for the database and require --tls-ca. "
            "For the ColonyOS API, pass --api-tls-cert and --api-tls-key"
        )
    if not (Address("", host=settings.host).is_local or settings.tls or options.insecure):
        raise InputError(
            f"{settings.host} is not a loopback address and requires TLS. Pass --api-tls-cert and "
            "--api-tls-key, or --insecure to disable encryption"
        )


def _config(options: argparse.Namespace) -> Config:
    settings = Settings(options)
    settings.add_flag("sync_writes", options.sync_writes or None, "--sync-writes")
    config = server_config(options, settings)
    if not config.storage_mode.durable:
        raise InputError("a ColonyOS server requires a data directory, got memory-only mode")
    if config.read_only or config.share:
        raise InputError("a ColonyOS server must own its directory. Remove read_only and share")
    if is_unfinished(str(config.data_dir)):
        raise InputError(
            f"{config.data_dir} holds an unfinished import or restore. Run that command again, or "
            "remove the directory"
        )
    return config


@contextmanager
def _open_service(options: argparse.Namespace, config: Config) -> Iterator[Service]:
    with ExitStack() as stack:
        try:
            service = stack.enter_context(open_service(options, config))
        except DatabaseLockedError as error:  # its advice is to share the directory
            owner = "another process" if error.pid is None else f"process {error.pid}"
            raise InputError(
                f"{config.data_dir} is open in {owner}. Stop that process, or use another "
                "directory: each server requires its own, also in a cluster"
            ) from None
        if offline_admin(service.db) is not None:
            raise InputError(
                f"{config.data_dir} is the directory of a cluster node. Pass its --node-id and "
                "--listen, or restore a backup to run a single server"
            )
        yield service


def _open_site(
    service: Service, directory: Path, proposed_id: str | None
) -> tuple[ColonyOSAdapter, str, bool] | None:
    """Wait until the cluster is available. Returns None if the server must stop first."""
    is_reported = False
    while not service.signals.shutdown and not service.has_ended:
        try:
            adapter = _open_adapter(service.db)
            return adapter, *establish_server_id(adapter, directory, proposed_id)
        except UnavailableError as error:
            if not is_reported:
                service.notify(f"waiting for the cluster: {error}")
            is_reported = True
            service.wait_for_shutdown()
    return None


def _open_adapter(db: VelocityDB) -> ColonyOSAdapter:
    """Collections that a program has created through the adapter keep their consistency levels."""
    existing = {name: db[name].consistency for name in db.list_collections() if name in LAYOUTS}
    return ColonyOSAdapter(db, consistency=SITE_LEVELS | existing, defer_heartbeats=True)


def _print_first_steps(service: Service, settings: ServerSettings, key: Path, id: str) -> None:
    host = "localhost" if Address("", host=settings.host).is_wildcard else settings.host
    service.notify(f"created the server owner's key in {key}. Backups do not include it")
    print_notice(
        "To try the server with this key in every role, run in another terminal:\n"
        f"  export COLONIES_SERVER_HOST={host} COLONIES_SERVER_PORT={settings.port} "
        f"COLONIES_TLS={str(settings.tls).lower()} COLONIES_COLONY_NAME=dev\n"
        f"  export COLONIES_PRVKEY=$(cat {shlex.quote(str(key))})\n"
        "  export COLONIES_SERVER_PRVKEY=$COLONIES_PRVKEY COLONIES_COLONY_PRVKEY=$COLONIES_PRVKEY\n"
        f"  colonies colony add --name dev --colonyid {id}\n"
        f"  colonies user add --name admin --email '' --phone '' --userid {id}\n"
        "In production, give each colony, user and executor its own key: colonies security generate"
    )
