"""The adapter's steps on a cluster node."""

from velocity.py.cluster.spanning import SpanningTransaction
from velocity.py.colonyos.storage.step import Step


class ClusterStep(Step, SpanningTransaction):
    """A step over collections of several consistency levels."""

    _peek_level = "local"  # the step's other reads have brought this node's replica up to date
