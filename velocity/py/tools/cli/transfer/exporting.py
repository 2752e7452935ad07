"""The export command."""

import argparse
from typing import Any

from velocity.py.api.database import VelocityDB
from velocity.py.cluster.offline import with_complete_log
from velocity.py.embedded.opening import OtherSettingsError
from velocity.py.language.id_field import ID
from velocity.py.tools.cli.common.arguments import one_of
from velocity.py.tools.cli.common.console import Progress, print_notice
from velocity.py.tools.cli.common.database import collection_of, open_database
from velocity.py.tools.cli.common.decimals import filter_for
from velocity.py.tools.cli.common.literals import parse_object
from velocity.py.tools.cli.common.options import add_collection, add_command, add_database
from velocity.py.tools.cli.common.skipping import SkipReport, add_skip_entry
from velocity.py.tools.formats.readers import FORMATS
from velocity.py.tools.transfer.exporting import export

# These can link to a file that the shell has opened for appending, which must not be replaced.
_STANDARD_OUTPUT = "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"

CACHE_SIZE = 2  # MiB; an export reads each document once


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "export",
        run,
        "export collections to a file",
        [
            "export -d shop --schemas -o shop.jsonl.gz",
            "export -d shop -c users -o users.csv",
            """export -d shop -c users --filter '{"age": {"$gte": 18}}' -o adults.parquet""",
        ],
        "JSON and msgpack files contain export records, which 'velocity import' reads without "
        "further options. Other formats contain plain documents. A warning names the fields whose "
        "values the format cannot hold. In an existing SQLite database, only the exported tables "
        "are replaced.",
    )
    add_database(parser)
    add_collection(parser, "collection to export; repeatable (default: all)", nargs="*")
    parser.add_argument(
        "-o",
        "--output",
        metavar="FILE",
        default="-",
        type=lambda path: "-" if path in _STANDARD_OUTPUT else path,
        help="output file; .gz, .bz2, .xz and .zst are compressed (default: standard output)",
    )
    parser.add_argument(
        "--format",
        metavar="FORMAT",
        help=f"file format: {', '.join(FORMATS)} (by default from the file name, else json)",
        **one_of(FORMATS),
    )
    parser.add_argument(
        "--filter",
        metavar="FILTER",
        default="{}",
        help="export only the documents that match this MongoDB-style filter (default: all)",
    )
    parser.add_argument(
        "--id-field",
        metavar="NAME",
        help=f"write plain documents, with the id in this field (by default {ID} in formats that "
        "have no export records)",
    )
    parser.add_argument(
        "--schemas", action="store_true", help="include schemas, consistency levels and indexes"
    )
    add_skip_entry(parser)


def _open(options: argparse.Namespace) -> VelocityDB:
    try:
        return open_database(options, read_only=True, cache_size=CACHE_SIZE)
    except OtherSettingsError:  # this process has it open, and shares its memory
        return open_database(options, read_only=True)


def _has_colonies(db: VelocityDB) -> bool:
    if "colonies" not in db:
        return False
    from velocity.py.colonyos.storage.collections import LAYOUTS

    return LAYOUTS["colonies"].schema("colonies")._has_rules_of(db["colonies"].schema)


def run(options: argparse.Namespace) -> int:
    filter = parse_object(options.filter, "the filter")
    skips = SkipReport(options)
    with _open(options) as opened, with_complete_log(skips.attach(opened)) as db:
        names = list(dict.fromkeys(options.collection)) or db.list_collections()
        collections = [collection_of(db, name) for name in names]
        _, warnings = export(
            collections,
            options.output,
            format=options.format,
            filters=[filter_for(each, filter) for each in collections],
            id_field=options.id_field,
            schemas=options.schemas,
            progress=Progress,
        )
        if not options.schemas and not options.collection and _has_colonies(db):
            warnings.append(
                "ColonyOS cannot use an import of this file. Export JSON with --schemas"
            )
    for warning in warnings:
        print_notice(f"velocity export: {warning}")
    return skips.exit_code
