"""secp256k1 keys and their ColonyOS ids. The functions raise ValueError for invalid input.

A signature is r, s and the recovery id, in 65 bytes.
"""

from hashlib import sha3_256

from btclib_secp256k1 import keys, recovery


def id_of_key(private_key: bytes) -> str:
    return _id_of(keys.pubkey_from_prvkey(private_key, compressed=False))


def id_of_signer(digest: bytes, signature: bytes) -> str:
    return _id_of(recovery.recover(digest, signature[:64], signature[64], compressed=False))


def _id_of(public_key: bytes) -> str:
    return sha3_256(public_key.hex().encode()).hexdigest()
