"""The message for a feature whose optional dependency is not installed."""

from __future__ import annotations


def missing_extra(feature: str, package: str, extra: str) -> str:
    """Name the package and how to install it. VelocityDB is not on PyPI, so never by its name."""
    return (
        f"{feature} requires {package}, which is part of the extra velocitydb[{extra}]. "
        f'Run pip install ".[{extra}]" in a clone of VelocityDB'
    )
