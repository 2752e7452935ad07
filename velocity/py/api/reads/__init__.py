"""Cursors, scans, pipelines, snapshots and change streams, on any Backend."""
