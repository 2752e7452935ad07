"""Backends for Celery, Django, APScheduler and Huey. They use only the public API."""
