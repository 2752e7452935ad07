"""The network protocol: frames, values, errors, addresses, the handshake."""
