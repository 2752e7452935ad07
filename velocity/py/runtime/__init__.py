"""The process: threads, forks, signals, shutdown, files and optional dependencies."""
