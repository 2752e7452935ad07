"""ColonyOS identities: secp256k1 keys, and the ids that are recovered from signatures."""

from __future__ import annotations

import re
from hashlib import sha3_256

from coincurve import PublicKey

from velocity.py.colonyos.server.protocol.errors import access_denied

_SIGNATURE = re.compile(r"[0-9a-fA-F]{128}0[01]")  # r, s and the recovery id
# Half of the curve's order. Each signature has a twin with a higher s, which is not accepted.
_S_MAX = 0x7FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF5D576E7357A4501DDFE92F46681B20A0


def id_of(key: PublicKey) -> str:
    return sha3_256(key.format(compressed=False).hex().encode()).hexdigest()


def recover_id(payload: bytes, signature: str) -> str:
    """Return the signer's id. A signature of another payload yields an id that nobody has."""
    if _SIGNATURE.fullmatch(signature) is None or int(signature[64:128], 16) > _S_MAX:
        raise access_denied("the signature is malformed")
    try:
        key = PublicKey.from_signature_and_message(
            bytes.fromhex(signature), sha3_256(payload).digest(), hasher=None
        )
    except ValueError:
        raise access_denied("the signature is invalid") from None
    return id_of(key)
