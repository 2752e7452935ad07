"""A small scheduler in one Python program, on an embedded database.

    python -m examples.scheduler [--dir DATA] [--jobs N]

jobs.py defines the job functions, and executors.py runs them in threads and asyncio tasks.
wakeup.py notifies executors of new work, server.py runs the periodic tasks, and progress.py draws
the progress bar. __main__.py submits the work and verifies the results.
"""
