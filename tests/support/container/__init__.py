"""Runs the methods on a large database, in a process whose cgroup has a memory limit."""
