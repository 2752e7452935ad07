"""secp256k1 keys and their ColonyOS ids. The functions raise ValueError for invalid input.

Both libraries bind libsecp256k1. coincurve does not install on Python 3.14 and later, and
btclib-secp256k1 does not install on 3.10. A signature is r, s and the recovery id, in 65 bytes.
"""

import sys
from hashlib import sha3_256

if sys.version_info >= (3, 14):
    from btclib_secp256k1 import keys, recovery

    def id_of_key(private_key: bytes) -> str:
        return _id_of(keys.pubkey_from_prvkey(private_key, compressed=False))

    def id_of_signer(digest: bytes, signature: bytes) -> str:
        return _id_of(recovery.recover(digest, signature[:64], signature[64], compressed=False))

else:
    from coincurve import PublicKey

    def id_of_key(private_key: bytes) -> str:
        return _id_of(PublicKey.from_secret(private_key).format(compressed=False))

    def id_of_signer(digest: bytes, signature: bytes) -> str:
        key = PublicKey.from_signature_and_message(signature, digest, hasher=None)
        return _id_of(key.format(compressed=False))


def _id_of(public_key: bytes) -> str:
    return sha3_256(public_key.hex().encode()).hexdigest()
