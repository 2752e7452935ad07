"""The variants of all installed stores, in the order of the tables."""

import sqlite3
from argparse import ArgumentParser
from collections.abc import Container
from importlib import import_module

from bench.harness.interpreters import version_of
from bench.harness.machine import package_versions, program_version
from bench.peers.interface import DURABILITY, Variant

# The module of each store. A store is skipped if its package or program is missing.
STORES = {
    "VelocityDB": "velocitydb",
    "dict": "dicts",
    "SQLite": "sqlite",
    "LMDB": "lmdb",
    "RocksDB": "rocksdb",
    "LevelDB": "leveldb",
    "Redis": "redis",
    "diskcache": "diskcache",
}
# The Python package through which each store is used.
PACKAGES = {
    "LMDB": "lmdb",
    "RocksDB": "rocksdict",
    "LevelDB": "plyvel",
    "Redis": "hiredis",
    "diskcache": "diskcache",
}


def find_variants() -> tuple[list[Variant], dict[str, str]]:
    """Return the available variants, and the reason for each unavailable store."""
    variants: list[Variant] = []
    unavailable: dict[str, str] = {}
    for store, module in STORES.items():
        if store in PACKAGES and not version_of(PACKAGES[store]):
            unavailable[store] = f"{PACKAGES[store]} is not installed"
            continue
        try:
            variants += import_module(f"bench.peers.{module}").VARIANTS
        except ImportError as error:
            unavailable[store] = str(error)
    variants.sort(key=lambda variant: list(DURABILITY).index(variant.durability))
    return variants, unavailable


def key_of(variant: Variant) -> str:
    return f"{variant.name}/{variant.durability}/{variant.settings}"


_VARIANTS, UNAVAILABLE = find_variants()
VARIANTS: dict[str, Variant] = {key_of(variant): variant for variant in _VARIANTS}


def package_of(key: str) -> str | None:
    """Return the package of a variant, which determines the interpreter that runs it."""
    return PACKAGES.get(VARIANTS[key].name)


def add_stores(parser: ArgumentParser) -> None:
    names = list(dict.fromkeys([*(variant.name for variant in _VARIANTS), *UNAVAILABLE]))
    parser.add_argument(
        "--stores",
        nargs="+",
        default=names,
        choices=names,
        metavar="STORE",
        help=f"measure only these stores: {', '.join(map(repr, names))} (default: all installed)",
    )


def peer_versions(names: Container[str]) -> list[str]:
    """Return the versions of the named stores. A missing one is listed as not installed."""
    found = [f"SQLite {sqlite3.sqlite_version}"] if "SQLite" in names else []
    found += package_versions(*(package for name, package in PACKAGES.items() if name in names))
    return [*found, program_version("redis-server")] if "Redis" in names else found


def variants_of(names: Container[str]) -> dict[str, Variant]:
    return {key: variant for key, variant in VARIANTS.items() if variant.name in names}


def tuned_variants(names: Container[str]) -> dict[str, str]:
    """Return the key of the variant with which each named store runs YCSB and sustained writes."""
    return {variant.name: key for key, variant in variants_of(names).items() if variant.open_tuned}
