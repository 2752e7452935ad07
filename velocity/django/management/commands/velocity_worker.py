"""The management command `velocity_worker`."""

from velocity.py.integrations.django.command import Command

__all__ = ["Command"]
