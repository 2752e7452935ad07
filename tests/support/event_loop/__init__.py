"""Checks that the calls of velocity.aio never block the event loop."""
