"""The settings of django_app.py."""

from bench.workloads.frameworks.task import SOCKET, URL

SECRET_KEY = "benchmark"
if URL:
    INSTALLED_APPS = ["velocity.django"]
    TASKS = {"default": {"BACKEND": "velocity.django.TaskBackend", "OPTIONS": {"url": URL}}}
else:
    INSTALLED_APPS = ["django_tasks", "django_rq", "django_tasks_rq"]
    TASKS = {"default": {"BACKEND": "django_tasks_rq.RQBackend"}}
    RQ_QUEUES = {"default": {"URL": f"unix://{SOCKET}"}}
