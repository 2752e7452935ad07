"""The message for a feature whose optional dependency is not installed."""


def missing_extra(feature: str, package: str, extra: str) -> str:
    """Return a message that names the missing package and the command that installs it.

    The command installs from a clone, because VelocityDB is not on PyPI.
    """
    return (
        f"{feature} requires {package}, which is part of the extra velocitydb[{extra}]. "
        f'Run pip install ".[{extra}]" in a clone of VelocityDB'
    )
