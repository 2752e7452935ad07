"""Ids in the ColonyOS format: 256 bits as 64 lower-case hexadecimal digits."""

import hashlib
import os


def random_id() -> str:
    """Return a new random id of 64 hexadecimal digits."""
    return os.urandom(32).hex()


def attribute_id(targetid: str, key: str, attributetype: int) -> str:
    """Return the id of an attribute, which is derived from its target, key and type."""
    text = f"{targetid}{key}{attributetype}"
    return hashlib.sha3_256(text.encode("utf-8", "surrogatepass")).hexdigest()
