"""Limits that reject a document before it is built, if the database could not store it anyway."""

from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.spelling import option

DOCUMENT_MAX = 1 << 24  # bytes of a stored document, in which every value takes at least one
ENCODED_MAX = 4 * DOCUMENT_MAX  # bytes of a document in a binary format
DEPTH_MAX = 128  # levels of a stored document

YEARS = "between the years 1 and 9999"


def table_advice() -> str:
    return f"To import a list that it contains, use {option('table')}"


def too_large() -> InputError:
    return InputError(f"the document is too large: it must be at most {DOCUMENT_MAX >> 20} MiB")


def too_large_for_one() -> InputError:
    """Return the error for a format in which the document may be a wrapper around many."""
    return InputError(f"{too_large()}. {table_advice()}")


def too_deep() -> InputError:
    return InputError(f"the document is nested too deeply: it must have at most {DEPTH_MAX} levels")
