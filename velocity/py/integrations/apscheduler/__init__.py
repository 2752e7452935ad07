"""The job store for APScheduler, which velocity.apscheduler exports."""
