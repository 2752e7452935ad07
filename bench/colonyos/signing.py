"""Signs with the binding of libsecp256k1 that the extra `colonyos` installs."""

from collections.abc import Callable

from btclib_secp256k1 import keys, recovery


def key_pair(secret: bytes) -> tuple[Callable[[bytes], bytes], bytes]:
    """Return a function that signs a digest, and the public key."""

    def sign(digest: bytes) -> bytes:
        signature, recovery_id = recovery.sign(digest, secret, verify=False)
        return signature + bytes([recovery_id])

    return sign, keys.pubkey_from_prvkey(secret, compressed=False)
