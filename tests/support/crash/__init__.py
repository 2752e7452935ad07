"""Simulated crashes: file images, power loss, failing system calls, and checks of what survives."""
