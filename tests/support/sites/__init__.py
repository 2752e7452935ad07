"""The soak test of the frameworks: sites on gunicorn, under rolling restarts and kills."""
