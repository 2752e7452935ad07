"""The demo: a job scheduler whose worker process is killed halfway through.

jobs.py generates or reads the jobs, worker.py is the process that owns the database, scheduler.py
starts, monitors and kills it, and proof.py verifies that every job ran exactly once.
"""
