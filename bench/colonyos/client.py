"""A minimal ColonyOS client that signs with libsecp256k1 and keeps its connection."""

import json
import secrets
from base64 import b64decode, b64encode
from hashlib import sha3_256
from http.client import HTTPConnection
from typing import Any

from bench.colonyos.signing import key_pair


class Identity:
    """A private key in hexadecimal, which is new by default, and its id."""

    def __init__(self, key: str | None = None) -> None:
        self.key = key or secrets.token_hex(32)
        self._sign, public_key = key_pair(bytes.fromhex(self.key))
        self.id = sha3_256(public_key.hex().encode()).hexdigest()

    def sign(self, payload: bytes) -> str:
        return self._sign(sha3_256(payload).digest()).hex()

    def envelope(self, type: str, /, **fields: Any) -> bytes:
        """Return a signed request. `type` omits the suffix "msg"."""
        payload = b64encode(json.dumps({"msgtype": f"{type}msg", **fields}).encode())
        envelope = {"payload": payload.decode(), "signature": self.sign(payload)}
        return json.dumps({"payloadtype": f"{type}msg", **envelope}).encode()


class ErrorReply(Exception):
    def __init__(self, status: int, message: str) -> None:
        super().__init__(status, message)
        self.status, self.message = status, message


def result_of(reply: bytes | str) -> Any:
    """Return the payload of a reply. Raises ErrorReply if it is an error."""
    envelope = json.loads(reply)
    payload = json.loads(b64decode(envelope["payload"]))
    if envelope["error"]:
        raise ErrorReply(payload["status"], payload["message"])
    return payload


class Client:
    """One connection, for one thread."""

    def __init__(self, connection: HTTPConnection) -> None:
        self.connection = connection

    def call(self, identity: Identity, type: str, /, **fields: Any) -> Any:
        self.send(identity.envelope(type, **fields))
        return self.receive()

    def send(self, body: bytes) -> None:
        self.connection.request("POST", "/api", body)

    def receive(self) -> Any:
        return result_of(self.connection.getresponse().read())

    def close(self) -> None:
        self.connection.close()
