"""Task frameworks with real workers, on VelocityDB and on Redis.

Each module named *_app.py is an application with one task. The worker and the producer import it.
`enqueue(number)` adds a task, and `result(handle)` returns its result, or None if it has none yet.
"""
