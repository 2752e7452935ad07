"""The codec of every peer that stores bytes: msgpack through msgspec."""

import msgspec

pack = msgspec.msgpack.Encoder().encode
unpack = msgspec.msgpack.Decoder().decode
