"""The wire format of ColonyOS: envelopes, signatures, message fields and error replies."""
