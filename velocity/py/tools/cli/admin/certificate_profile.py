"""The names and lifetimes of certificates, whichever library or program signs them."""

from datetime import timedelta

VALIDITY = timedelta(days=3650)
CLOCK_SKEW = timedelta(hours=1)  # a new certificate is valid on a machine that is this far behind
CA_NAME = "VelocityDB cluster"
