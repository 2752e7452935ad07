"""Recovers the caller's id from the signature of a message."""

import re
import threading
from collections import OrderedDict
from hashlib import sha3_256

from velocity.py.colonyos.server.protocol.errors import access_denied
from velocity.py.colonyos.server.protocol.keys import id_of_signer

_SIGNATURE = re.compile(r"[0-9a-fA-F]{128}0[01]")  # r, s and the recovery id
# Half of the curve's order. Each signature has a twin with a higher s, which is not accepted.
_S_MAX = 0x7FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF5D576E7357A4501DDFE92F46681B20A0
CACHED_MAX = 16_384  # messages in each segment of the cache, of about 500 bytes each


class Signers:
    """A segmented LRU cache, because an executor repeats its poll byte for byte.

    Messages that were seen once cannot evict repeated ones. Roles are not cached here.
    """

    def __init__(self, capacity: int) -> None:
        self._capacity, self._lock = capacity, threading.Lock()
        self._once: OrderedDict[tuple[bytes, str], str] = OrderedDict()
        self._repeated: OrderedDict[tuple[bytes, str], str] = OrderedDict()

    def recover_id(self, payload: bytes, signature: str) -> str:
        """Return the signer's id. A signature of another payload yields an id that nobody has."""
        key = sha3_256(payload).digest(), signature
        with self._lock:
            if id := self._repeated.pop(key, None) or self._once.pop(key, None):
                return self._keep(self._repeated, key, id)
        id = _recover(*key)
        with self._lock:
            return self._keep(self._once, key, id)

    def _keep(
        self, segment: OrderedDict[tuple[bytes, str], str], key: tuple[bytes, str], id: str
    ) -> str:
        segment[key] = id
        if len(segment) > self._capacity:
            segment.popitem(last=False)
        return id


def _recover(digest: bytes, signature: str) -> str:
    if _SIGNATURE.fullmatch(signature) is None or int(signature[64:128], 16) > _S_MAX:
        raise access_denied("the signature is malformed")
    try:
        return id_of_signer(digest, bytes.fromhex(signature))
    except ValueError:
        raise access_denied("the signature is invalid") from None


recover_id = Signers(CACHED_MAX).recover_id
