"""The configuration of the app, whose label would otherwise be "django"."""

from django.apps import AppConfig


class VelocityConfig(AppConfig):  # type: ignore[misc]
    """The app that provides the command `velocity_worker`. It has no models."""

    name = "velocity.django"
    label = "velocity"
    verbose_name = "VelocityDB"
