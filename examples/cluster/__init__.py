"""Runs jobs on a three-node cluster and kills the leader halfway through.

    python -m examples.cluster [--jobs N] [--workers N]

node.py is one node with its workers. __main__.py starts three nodes, kills the leader, and verifies
that each job ran exactly once.
"""
