"""Deterministic simulation of a cluster's clocks, network and disks: `velocity simulate`."""
